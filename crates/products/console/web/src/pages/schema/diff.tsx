// The changes between two schemas.

import { format, safeBlock } from "../../kit";

const LINES_MAX = 2000;
const CLASSES: Record<string, string> = { "+": "add", "-": "del", "@": "dim" };

export function Diff({ text }: { text: string }) {
  if (!text) return <p class="soft">Both have the same text.</p>;
  const lines = text.trimEnd().split("\n");
  return (
    <div class="diff" role="group" aria-label="Changed lines" tabIndex={0}>
      {lines.slice(0, LINES_MAX).map((line) => (
        <p class={CLASSES[line.charAt(0)]}>{line === "@@" ? "⋯" : safeBlock(line.slice(1)) || " "}</p>
      ))}
      {lines.length > LINES_MAX && <p class="dim">and {format.plural(lines.length - LINES_MAX, "more line")}</p>}
    </div>
  );
}
