// The command that does the same as a page or a dialog.
import { me } from "../api/live";
import { shellLine, type Command } from "../core/command";
import { safeBlock } from "../core/text";
import { IconButton } from "./button";
import { Icon } from "./icon";
import { useKey } from "./keys";
import { Code } from "./parts";
import { copy } from "./toast";

export function commandLine(command: Command) {
  const { bootstrap, registry_url, connect_url } = me.value ?? {};
  // These commands talk to a service instead of the cluster.
  const at = (option: string, url: string | null | undefined, port: number) =>
    shellLine(url && url !== `http://127.0.0.1:${port}` ? [...command, option, url] : command);
  if (command[1] === "schema") return at("--registry-url", registry_url, 8081);
  if (command[1] === "connector") return at("--connect-url", connect_url, 8083);
  if (command[1] === "alert") return at("--console-url", location.origin, 8080);
  return shellLine(command, bootstrap);
}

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
