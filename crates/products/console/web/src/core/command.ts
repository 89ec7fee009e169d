// Commands that are safe to paste into a shell, whatever the names in them are.
import { INVISIBLE } from "./text";

export type Command = readonly (string | number | false | null | undefined)[];

const DEFAULT_ADDRESSES = {
  "--bootstrap": "127.0.0.1:9092",
  "--registry-url": "http://127.0.0.1:8081",
  "--connect-url": "http://127.0.0.1:8083",
  "--console-url": "http://127.0.0.1:8080",
};

type AddressOption = keyof typeof DEFAULT_ADDRESSES;
type Addresses = Partial<Record<AddressOption, string | null>>;

/** What a subcommand talks to, unless that is just the cluster. */
const ADDRESS_OPTIONS = new Map<string, AddressOption[]>([
  ["alert", ["--console-url"]],
  ["connector", ["--connect-url"]],
  ["consume", ["--bootstrap", "--registry-url"]],
  // With an address, the demo would write to the user's cluster.
  ["demo", []],
  ["doctor", ["--bootstrap", "--connect-url"]],
  ["schema", ["--registry-url"]],
]);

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

/** For example `mainstem("topic describe", [name])`. A name may look like an option. */
export function mainstem(subcommand: string, names: Command, options: Command = []): Command {
  const hasDash = names.some((name) => String(name).startsWith("-"));
  return ["mainstem", ...subcommand.split(" "), ...(hasDash ? [...options, "--", ...names] : [...names, ...options])];
}

/** Adds the addresses that the command needs, unless they are its defaults. */
export function shellLine(command: Command, addresses: Addresses = {}) {
  const words = command.filter((word) => word !== false && word != null).map(String);
  if (words[0] === "mainstem") {
    for (const option of ADDRESS_OPTIONS.get(words[1] ?? "") ?? ["--bootstrap"]) {
      const address = addresses[option];
      if (!address || address === DEFAULT_ADDRESSES[option]) continue;
      words.splice(words.includes("--") ? words.indexOf("--") : words.length, 0, option, address);
    }
  }
  return words.map(quote).join(" ");
}
