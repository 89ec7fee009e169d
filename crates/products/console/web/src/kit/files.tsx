// Offers a file to the dialog that loads it. The shell shows that dialog on any page.
import { signal } from "@preact/signals";
import { useRef } from "preact/hooks";
import { Button } from "./button";

export interface Offer {
  /** Tells two offers of one file apart. */
  id: number;
  file: File;
  /** The files that were dropped with it. */
  others: number;
  /** Without one, the file's name proposes it. */
  topic?: string;
}

export const offer = signal<Offer | null>(null);
/** Grows with each load, so that a page can read its records or topics again. */
export const filesLoaded = signal(0);

let offers = 0;

export function offerFiles(files: FileList | null | undefined, topic?: string) {
  const [file, ...others] = files ?? [];
  if (file) offer.value = { id: ++offers, file, others: others.length, topic };
}

export function LoadButton({ topic, primary }: { topic?: string; primary?: boolean }) {
  const input = useRef<HTMLInputElement>(null);
  function choose({ currentTarget: field }: { currentTarget: HTMLInputElement }) {
    offerFiles(field.files, topic);
    // Otherwise, choosing the same file again would be no change.
    field.value = "";
  }
  return (
    <>
      <Button primary={primary} onClick={() => input.current?.click()}>
        Load a file
      </Button>
      <input ref={input} type="file" hidden onChange={choose} />
    </>
  );
}
