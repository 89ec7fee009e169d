// Keyboard shortcuts. If a key is bound twice, the newer binding wins.
import { signal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";

interface Binding {
  key: string;
  label: string;
  run: () => void;
}

export const bindings = signal<Binding[]>([]);

/** The status line lists the key, unless its label is empty. */
export function useKey(key: string, label: string, handler: (() => unknown) | undefined | null | false) {
  const latest = useRef(handler);
  latest.current = handler;
  useLayoutEffect(() => {
    if (!handler) return;
    const binding = { key, label, run: () => latest.current && latest.current() };
    bindings.value = [...bindings.peek(), binding];
    return () => {
      bindings.value = bindings.peek().filter((other) => other !== binding);
    };
  }, [key, label, !handler]);
}

export const focusMain = () => document.querySelector("main")?.focus();
