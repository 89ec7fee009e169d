// The commands for one group.
import type { Command } from "../../kit";

/** A group's name may look like an option. */
export const groupCommand = (verb: string, name: string, options: Command = []): Command => [
  "mainstem",
  "group",
  verb,
  ...(name.startsWith("-") ? [...options, "--", name] : [name, ...options]),
];
