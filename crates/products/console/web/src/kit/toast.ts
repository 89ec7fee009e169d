// Short reports of what an action did.
import { signal } from "@preact/signals";
import { safe } from "../core/text";

const SHOWN_MS = 4000;
let timer: number | undefined;

export const toastText = signal("");

export function toast(text: string) {
  toastText.value = safe(text);
  clearTimeout(timer);
  timer = window.setTimeout(() => (toastText.value = ""), SHOWN_MS);
}

export async function copy(text: string, what: string) {
  try {
    await navigator.clipboard.writeText(text);
    toast(`${what} copied`);
  } catch {
    toast("The browser blocks copying. Select the text and copy it by hand.");
  }
}
