// Preact keeps foreign text from running. These functions keep it from hiding or reordering other text.

export const INVISIBLE = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\ufeff]/gu;

const ESCAPES: Record<string, string> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

const reveal = (character: string) =>
  ESCAPES[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;

const clip = (text: string, limit: number) => (text.length > limit ? `${text.slice(0, limit).toWellFormed()}…` : text);

export const safe = (text: string, limit = 500) => clip(text, limit).replace(INVISIBLE, reveal);

/** Keeps line breaks and tabs. */
export const safeBlock = (text: string, limit = 100_000) =>
  clip(text, limit).replace(INVISIBLE, (character) => ("\n\t".includes(character) ? character : reveal(character)));

/** For content that is either a string or markup. */
export const safeIfText = <T>(content: T) => (typeof content === "string" ? safe(content) : content);
