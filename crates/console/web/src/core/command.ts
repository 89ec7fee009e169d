// Commands that are safe to paste into a shell, whatever the names in them are.
import { INVISIBLE } from "./text";

export type Command = readonly (string | number | false | null | undefined)[];

const DEFAULT_BOOTSTRAP = "127.0.0.1:9092";

const hex = (character: string) => encodeURIComponent(character).replaceAll("%", "\\x");

export function quote(word: string) {
  if (/^[\w@%+:,./-][\w@%+:,./=-]*$/.test(word)) return word;
  // A terminal acts on pasted control characters, even between quotes.
  if (word.replaceAll("\n", "").search(INVISIBLE) >= 0) {
    return `$'${word.replaceAll("\\", "\\\\").replaceAll("'", "\\x27").replace(INVISIBLE, hex)}'`;
  }
  if (word.includes("'") && !/["$`\\!]/.test(word)) return `"${word}"`;
  return `'${word.replaceAll("'", "'\\''")}'`;
}

export function shellLine(command: Command, bootstrap = DEFAULT_BOOTSTRAP) {
  const words = command.filter((word) => word !== false && word != null).map(String);
  // Without the option, the demo starts a node of its own.
  if (words[0] === "mainstem" && (bootstrap !== DEFAULT_BOOTSTRAP || words[1] === "demo")) {
    words.splice(words.includes("--") ? words.indexOf("--") : words.length, 0, "--bootstrap", bootstrap);
  }
  return words.map(quote).join(" ");
}
