// Where people learn the keys: the status line and the full list.
import { staleSeconds } from "../api/live";
import * as format from "../core/format";
import { Modal } from "../kit/dialogs";
import { bindings } from "../kit/keys";
import { Status } from "../kit/parts";
import { closeOverlay } from "./actions";
import { SECTIONS } from "./routes";

type Hint = [label: string, keys: string[]];

const EVERYWHERE: Hint[] = [
  ["search", ["/"]],
  ["open the row", ["Enter"]],
  ["close, or leave a field", ["Escape"]],
  ["copy link", ["y"]],
  ["this list", ["?"]],
  ...SECTIONS.map(({ title, key }): Hint => [title, ["g", key]]),
];

function pageHints(): Hint[] {
  const labels = new Map(bindings.value.map(({ key, label }) => [key, label]));
  return [...Map.groupBy([...labels.keys()].sort(), (key) => labels.get(key) ?? "")].filter(([label]) => label);
}

const keycaps = (keys: string[]) => keys.map((key, at) => <kbd key={at}>{key === "Escape" ? "Esc" : key}</kbd>);

export function StatusLine() {
  return (
    <footer class="foot">
      {staleSeconds.value > 0 ? <Status level="warn">not live</Status> : <Status level="ok">live</Status>}
      <span>
        {pageHints().map(([label, keys]) => (
          <span key={label}>
            {keycaps(keys)}
            {label}
          </span>
        ))}
      </span>
      <span>{format.zone()}</span>
      <span>
        <kbd>?</kbd>keys
      </span>
    </footer>
  );
}

export function Help() {
  return (
    <Modal kind="keys" title="Keys" onClose={closeOverlay}>
      <h2>Keys</h2>
      <div tabIndex={0}>
        {[...pageHints(), ...EVERYWHERE].map(([label, keys]) => (
          <p key={label}>
            <span>{keycaps(keys)}</span>
            <span>{label}</span>
          </p>
        ))}
      </div>
    </Modal>
  );
}
