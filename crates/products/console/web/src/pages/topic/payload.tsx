// Shows a key, a value or a header. All of it becomes text nodes.

import { useMemo } from "preact/hooks";
import { safe, safeBlock, type Api } from "../../kit";
import { flatten, indent, tokenize, type Token } from "./tokens";

/** Each coloured token is an element, so later ones stay plain. */
const COLOURED_IN_LINE = 40;
const COLOURED_IN_BLOCK = 4000;

export function PayloadLine({ payload, absent = "null" }: { payload?: Api["Payload"] | null; absent?: string }) {
  return useMemo(() => {
    if (!payload?.text) return <span class="dim">{payload ? "empty" : absent}</span>;
    return (
      <span class="val">
        {payload.error && <span class="failed">Cannot decode: {safe(payload.error)} </span>}
        {payload.format === "base64" && <span class="p">hex </span>}
        {payload.format === "json"
          ? colour(flatten(tokenize(payload.text)), COLOURED_IN_LINE)
          : safe(plain(payload), Infinity)}
        {payload.is_truncated && "…"}
      </span>
    );
  }, [payload, absent]);
}

export function PayloadBlock({ payload }: { payload: Api["Payload"] }) {
  return useMemo(
    () => (
      <pre class="json wrap val" tabIndex={0}>
        {payload.format === "json"
          ? colour(indent(tokenize(payload.text)), COLOURED_IN_BLOCK)
          : safeBlock(plain(payload), Infinity)}
      </pre>
    ),
    [payload],
  );
}

/** Text as it is, and binary data as hex. */
export function plain({ format, text }: Api["Payload"]): string {
  if (format !== "base64") return text;
  return Array.from(atob(text), (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}

function colour(tokens: Token[], most: number) {
  const rest = tokens.slice(most).map(({ text }) => text);
  return [
    tokens.slice(0, most).map(({ kind, text }) => <span class={kind}>{safeBlock(text, Infinity)}</span>),
    safeBlock(rest.join(""), Infinity),
  ];
}
