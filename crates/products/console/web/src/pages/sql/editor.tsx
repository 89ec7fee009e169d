// Holds the editor's place while it loads, and keeps it in step with the page.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { ErrorNote, useAction, useKey } from "../../kit";
import type { Content, mount } from "./codemirror";

export function Editor({ onChange, ...content }: Content & { onChange: (text: string) => void }) {
  const host = useRef<HTMLDivElement>(null);
  const [editor, setEditor] = useState<ReturnType<typeof mount>>();
  const load = useAction(async () => {
    const { mount } = await import("./codemirror");
    if (host.current) setEditor(mount(host.current, onChange));
  });
  useLayoutEffect(() => void load.run(), []);
  useLayoutEffect(() => editor?.destroy, [editor]);
  useLayoutEffect(() => editor?.setText(content.text), [editor, content.text]);
  useLayoutEffect(
    () => editor?.setHints(content),
    [editor, content.names.join(), content.mistake?.from, content.mistake?.to],
  );
  useKey("e", "edit", editor?.focus);
  return (
    <div ref={host} class="sql-editor" aria-busy={load.busy}>
      <ErrorNote error={load.error} />
    </div>
  );
}
