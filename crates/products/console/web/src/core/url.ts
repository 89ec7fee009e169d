// Builds addresses from foreign names.

export type Params = Record<string, string | number | boolean | null | undefined>;

/** A template that percent-encodes its values. */
export const path = (parts: TemplateStringsArray, ...names: (string | number)[]) =>
  String.raw(parts, ...names.map((name) => encodeURIComponent(String(name).toWellFormed())));

/** Sets parameters, and removes those that are empty, false or null. */
export function withQuery(url: string, params: Params) {
  const [base = "", ...search] = url.split("?");
  const query = new URLSearchParams(search.join("?"));
  for (const [name, value] of Object.entries(params)) {
    if (value == null || value === "" || value === false) query.delete(name);
    else query.set(name, String(value));
  }
  return query.size > 0 ? `${base}?${query}` : base;
}

/** A list of names as one parameter. A backslash escapes a comma in a name. */
export const joinNames = (names: readonly string[]) => names.map((name) => name.replace(/[\\,]/g, "\\$&")).join(",");
export const splitNames = (text: string) =>
  (text.match(/(?:\\.|[^\\,])+/gs) ?? []).map((name) => name.replace(/\\(.)/gs, "$1"));

function decode(segment: string) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

export const segments = (pathname: string) => pathname.split("/").slice(1).map(decode);

export function subjectHref(kind: string, name: string) {
  switch (kind) {
    case "topic":
    case "group":
    case "connector":
    case "pipeline":
      return path`/${kind}s/${name}`;
    case "subject":
      return path`/schemas/${name}`;
    case "job":
      return withQuery("/pipelines", { job: name });
    default:
      return "/cluster";
  }
}
