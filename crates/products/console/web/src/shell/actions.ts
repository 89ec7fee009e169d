// What people can do on every page, and the keys for it.
import { signal } from "@preact/signals";
import { hrefWith, navigate } from "../kit/address";
import { bindings, focusMain } from "../kit/keys";
import { absoluteRange, hasRange } from "../kit/range";
import { copy } from "../kit/toast";
import { SECTIONS } from "./routes";

export const overlay = signal<"palette" | "help" | "menu" | null>(null);
/** True after `g`, until the next key or click. */
export const isChording = signal(false);

export const closeOverlay = () => (overlay.value = null);
const openPalette = () => (overlay.value = "palette");

export function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = isDark ? "light" : "dark";
  try {
    localStorage.setItem("theme", dataset.theme);
  } catch {
    // Storage is blocked, so the choice lasts until the next reload.
  }
}

/** The link has absolute times, so it shows the same tomorrow. */
export const copyLink = () =>
  copy(location.origin + hrefWith(hasRange.value ? { range: null, ...absoluteRange() } : {}), "Link");

const GLOBAL_KEYS: Record<string, () => unknown> = {
  "/": openPalette,
  "Ctrl k": openPalette,
  "?": () => (overlay.value = "help"),
  g: () => (isChording.value = true),
  y: copyLink,
  Escape: closeOverlay,
};

function actionFor(event: KeyboardEvent) {
  const hasControl = event.ctrlKey || event.metaKey;
  // The editor is in a shadow root, which hides it from `event.target`.
  const [target] = event.composedPath();
  const isTyping =
    target instanceof Element && target.matches("input:not([type=checkbox]), textarea, select, [contenteditable]");
  if (isTyping && !hasControl) return event.key === "Escape" ? focusMain : undefined;
  const key = hasControl ? `Ctrl ${event.key}` : event.key;
  if (isChording.value) {
    isChording.value = false;
    const section = SECTIONS.find((section) => section.key === key);
    return section && (() => navigate(section.href));
  }
  return bindings.value.findLast((binding) => binding.key === key)?.run ?? GLOBAL_KEYS[key];
}

export function startKeys() {
  addEventListener("click", () => (isChording.value = false));
  addEventListener("keydown", (event) => {
    if (event.defaultPrevented || event.altKey || document.querySelector("dialog[open]")) return;
    const action = actionFor(event);
    if (!action) return;
    event.preventDefault();
    action();
  });
}
