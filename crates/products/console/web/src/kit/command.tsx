// The command that does the same as a page or a dialog.
import { me } from "../api/live";
import { shellLine, type Command } from "../core/command";
import { safeBlock } from "../core/text";
import { IconButton } from "./button";
import { Icon } from "./icon";
import { useKey } from "./keys";
import { Code } from "./parts";
import { copy } from "./toast";

export const commandLine = (command: Command) =>
  shellLine(command, {
    "--bootstrap": me.value?.bootstrap,
    "--registry-url": me.value?.registry_url,
    "--connect-url": me.value?.connect_url,
    "--console-url": location.origin,
  });

export function curl(url: string, method = "GET", body?: unknown): Command {
  const write = method === "GET" ? [] : ["-X", method, "-H", "x-mainstem: 1"];
  const content = body === undefined ? [] : ["--json", JSON.stringify(body)];
  return ["curl", ...write, new URL(url, location.origin).href, ...content];
}

export function CommandStrip({ command }: { command: Command }) {
  const line = commandLine(command);
  const copyLine = () => copy(line, "Command");
  useKey("c", "copy as command", copyLine);
  return (
    <div class="cmd">
      <code>{safeBlock(line, 2000)}</code>
      <button class="btn bare tiny" aria-keyshortcuts="c" onClick={copyLine}>
        <Icon name="copy" />
        <span class="narrow-sr">Copy as command</span>
        <kbd aria-hidden="true">c</kbd>
      </button>
    </div>
  );
}

export function CommandBlock({ command }: { command: Command }) {
  const line = commandLine(command);
  return (
    <div class="command-block">
      <Code label="Command" text={line} />
      <IconButton icon="copy" label="Copy this command" onClick={() => copy(line, "Command")} />
    </div>
  );
}
