// Lays out JSON without parsing it, so numbers keep every digit and truncated text still works.

/** The kind is a CSS class: key, string, number or punctuation. */
export type Token = { kind: "k" | "s" | "n" | "p"; text: string };

const DEPTH_MAX = 16;
const TOKEN = /"(?:[^"\\]|\\.?)*"?|\{\}|\[\]|[{}[\],:]|[^\s"{}[\],:]+/g;

export function tokenize(json: string): Token[] {
  const texts: string[] = json.match(TOKEN) ?? [];
  return texts.map((text, at) => {
    if (text.startsWith('"')) return { kind: texts[at + 1] === ":" ? "k" : "s", text };
    return { kind: /^[{}[\],:]/.test(text) ? "p" : "n", text };
  });
}

export function indent(tokens: Token[]): Token[] {
  let depth = 0;
  const newline = (change: number) => "\n" + "  ".repeat(Math.max(0, Math.min((depth += change), DEPTH_MAX)));
  const space = (text: string) => {
    if (text === "{" || text === "[") return text + newline(1);
    if (text === "}" || text === "]") return newline(-1) + text;
    if (text === ",") return text + newline(0);
    return text === ":" ? ": " : text;
  };
  return tokens.map(({ kind, text }) => ({ kind, text: space(text) }));
}

/** For a row: `{"a":1,"b":2}` becomes `a 1, b 2`. */
export function flatten(tokens: Token[]): Token[] {
  const depth = tokens.reduce((sum, { text }) => sum + Number(text === "{") - Number(text === "}"), 0);
  const inner = tokens[0]?.text === "{" ? tokens.slice(1, depth === 0 ? -1 : undefined) : tokens;
  return inner.map(({ kind, text }) => {
    if (kind === "k") return { kind, text: text.slice(1, -1) };
    return { kind, text: text === ":" ? " " : text === "," ? ", " : text };
  });
}

export interface Field {
  kind: "text" | "number" | "null";
  text: string;
}
export type Fields = ReadonlyMap<string, Field>;

/** The fields of an object, in their order. Nested values stay JSON. A value that the end of the text cuts ends in "…". */
export function fieldsOf(json: string): Fields {
  const [first, ...tokens] = tokenize(json);
  const fields = new Map<string, Field>();
  if (first?.text !== "{") return fields;
  let depth = 0;
  let member: Token[] = [];
  function add(isCut: boolean) {
    const [key, , ...value] = member;
    const text = value.map(({ text }) => text).join("");
    if (key?.kind === "k")
      fields.set(unquote(key.text), isCut ? { kind: "text", text: `${unquote(text)}…` } : field(text));
    member = [];
  }
  for (const token of tokens) {
    if (depth === 0 && (token.text === "," || token.text === "}")) add(false);
    else member.push(token);
    depth += Number(token.text === "{" || token.text === "[") - Number(token.text === "}" || token.text === "]");
  }
  add(true);
  return fields;
}

const field = (json: string): Field => ({
  kind: json === "null" ? "null" : /^-?\d/.test(json) ? "number" : "text",
  text: unquote(json),
});

function unquote(json: string): string {
  if (!json.startsWith('"')) return json;
  try {
    return JSON.parse(json);
  } catch {
    // The string is cut.
    return json.slice(1);
  }
}
