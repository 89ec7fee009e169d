// Takes a file that is dropped anywhere, and opens the dialog that loads it.
import type { ComponentType } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { offer, offerFiles, type Offer } from "../kit/files";
import { toast } from "../kit/toast";

const DRAG_EVENTS = ["dragenter", "dragover", "dragleave", "drop"] as const;

function useDrop() {
  // A drag enters the next element before it leaves the last one.
  const [depth, setDepth] = useState(0);
  useLayoutEffect(() => {
    function follow(event: DragEvent) {
      if (!event.dataTransfer?.types.includes("Files")) return;
      // The browser would open the file, and the editor would insert its text.
      event.preventDefault();
      event.stopPropagation();
      if (event.type === "dragenter") setDepth((depth) => depth + 1);
      if (event.type === "dragleave") setDepth((depth) => Math.max(0, depth - 1));
      if (event.type !== "drop") return;
      setDepth(0);
      offerFiles(event.dataTransfer.files);
    }
    // An element that is removed during a drag is never left. The pointer moves only once the drag is over.
    const reset = () => setDepth(0);
    const listening = new AbortController();
    const options = { capture: true, signal: listening.signal };
    for (const name of DRAG_EVENTS) addEventListener(name, follow, options);
    addEventListener("pointermove", reset, options);
    return () => listening.abort();
  }, []);
  return depth > 0;
}

export function FileDrop() {
  const isOver = useDrop();
  const offered = offer.value;
  const [{ LoadFile }, setModule] = useState<{ LoadFile?: ComponentType<Offer> }>({});
  useLayoutEffect(() => {
    if (offered)
      import("../pages/load/dialog").then(setModule, () => toast("The file can't be opened. Reload the page."));
  }, [offered]);
  return (
    <>
      {isOver && (
        <div class="drop" role="status">
          Drop the file to see its columns
        </div>
      )}
      {offered && LoadFile && <LoadFile key={offered.id} {...offered} />}
    </>
  );
}
