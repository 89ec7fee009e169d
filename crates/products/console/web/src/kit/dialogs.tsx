// What opens beside or above a page.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useAction } from "../api/hooks";
import type { Command } from "../core/command";
import { safe } from "../core/text";
import { Button, IconButton } from "./button";
import { CommandBlock } from "./command";
import { TextField } from "./fields";
import { useKey } from "./keys";
import { classes, type Parent } from "./parts";
import { ErrorNote } from "./states";

interface Closable extends Parent {
  title: string;
  onClose: () => unknown;
}

/** A native dialog traps the focus and gives it back. A click outside closes it, unless it may hold a form. */
export function Modal({ kind, title, onClose, children }: Closable & { kind: "panel" | "palette" | "keys" }) {
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    dialog?.querySelector<HTMLElement>("input, select, textarea")?.focus();
    return () => dialog?.close();
  }, []);
  return (
    <dialog
      ref={ref}
      class={kind}
      aria-label={safe(title)}
      onCancel={() => onClose()}
      onClick={(event) => kind !== "panel" && event.target === ref.current && onClose()}
    >
      {children}
    </dialog>
  );
}

type DetailsProps = Closable & { actions?: ComponentChildren };

function Sheet({ title, onClose, actions, children }: DetailsProps) {
  return (
    <>
      <div class="detail-head">
        <h2 class="clip">{safe(title)}</h2>
        <div class="push">
          {actions}
          <IconButton icon="close" label="Close" onClick={onClose} />
        </div>
      </div>
      <div class="detail-body" tabIndex={0}>
        {children}
      </div>
    </>
  );
}

export function WithDetails({ details, children }: Parent & { details: ComponentChildren }) {
  return (
    <div class={classes("with-detail", !details && "closed")}>
      <div class="list">{children}</div>
      {details}
    </div>
  );
}

export function Details(props: DetailsProps) {
  useKey("Escape", "close", props.onClose);
  return (
    <section class="detail" aria-label={safe(props.title)}>
      <Sheet {...props} />
    </section>
  );
}

export function Panel({ footer, ...sheet }: Closable & { footer?: ComponentChildren }) {
  return (
    <Modal kind="panel" title={sheet.title} onClose={sheet.onClose}>
      <Sheet {...sheet} />
      {footer && <div class="act">{footer}</div>}
    </Modal>
  );
}

interface ConfirmProps extends Closable {
  action: string;
  onConfirm: () => unknown;
  /** Why the action is unavailable. */
  blocked?: string | false | null;
  /** An irreversible action needs this name typed. */
  typedName?: string;
  command?: Command;
  harmful?: boolean;
  /** Doesn't close after the action, so that the page can show its result. */
  stayOpen?: boolean;
}

export function Confirm({
  title,
  action,
  onConfirm,
  onClose,
  blocked,
  typedName,
  command,
  harmful,
  stayOpen,
  children,
}: ConfirmProps) {
  const [typed, setTyped] = useState("");
  const { run, busy, error } = useAction(async () => {
    const page = location.pathname;
    await onConfirm();
    // Closing often changes the address, which would undo a move to another page.
    if (!stayOpen && location.pathname === page) onClose();
  });
  const untyped = typedName !== undefined && typed !== safe(typedName) && `Type ${safe(typedName)} to confirm.`;
  const footer = (
    <>
      <ErrorNote error={error} />
      <Button primary harmful={harmful} disabled={busy} blocked={blocked || untyped} onClick={run}>
        {action}
      </Button>
      <span class="push">
        <Button onClick={onClose}>Cancel</Button>
      </span>
    </>
  );
  return (
    <Panel title={title} onClose={onClose} footer={footer}>
      {children}
      {typedName !== undefined && (
        <div class="stack">
          <TextField label="Name" value={typed} onChange={setTyped} />
        </div>
      )}
      {command && (
        <>
          <h3>The same as a command</h3>
          <CommandBlock command={command} />
        </>
      )}
    </Panel>
  );
}
