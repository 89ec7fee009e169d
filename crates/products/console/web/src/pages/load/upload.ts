// Sends a file to the server: to check it, or to load it.
import { useEffect, useState } from "preact/hooks";
import { Failure, asFailure, format, mainstem, path, request, withQuery, type Api } from "../../kit";

/** The server's limit. */
const FILE_BYTES_MAX = 256 << 20;
/** Each check sends the whole file, so it waits until the typing pauses. */
const PAUSE_MS = 400;

/** The query parameters of the upload. Each is also an option of `mainstem produce`. */
export const NO_OPTIONS = {
  sheet: "",
  dates: "",
  encoding: "",
  delimiter: "",
  skip_lines: "",
  rows: "",
  text: "",
  number: "",
  null: "",
  columns: "",
  decimal_comma: false,
  no_quotes: false,
};
/** The command takes each item of these lists as an option of its own. */
const REPEATED = ["text", "number", "null"];

export type Options = typeof NO_OPTIONS;
export type Action = "check" | "add" | "replace";

export interface Upload {
  file: File;
  topic: string;
  options: Options;
}

export const flagOf = (option: string) => `--${option.replace("_", "-")}`;

const urlOf = ({ file, topic, options }: Upload, action: Action) =>
  withQuery(path`/api/topics/${topic}/file`, {
    ...options,
    delimiter: options.delimiter.replace("\\t", "\t"),
    name: file.name,
    action,
  });

export function commandOf({ file, topic, options }: Upload, action: Action) {
  const flags = Object.entries(options).flatMap(([name, value]) => {
    const flag = flagOf(name);
    if (typeof value !== "string" || !value) return value ? [flag] : [];
    return REPEATED.includes(name) ? value.split(",").map((item) => `${flag}=${item.trim()}`) : [flag, value];
  });
  return mainstem("produce", [topic || "TOPIC", file.name], [...flags, action === "replace" && "--replace"]);
}

/** What the form still lacks. */
export function lackOf({ topic, options }: Upload) {
  if (!topic) return "Enter a topic.";
  // The browser would resolve these in the request's path.
  if (topic === "." || topic === "..") return "A topic can't have this name.";
  return !/^\d{0,9}$/.test(options.skip_lines) && "The lines to skip are a whole number.";
}

export async function sendFile(upload: Upload, action: Action, signal?: AbortSignal): Promise<Api["LoadedFile"]> {
  const { file } = upload;
  if (file.size > FILE_BYTES_MAX)
    throw new Failure(0, {
      what: `The console loads files of up to ${format.bytes(FILE_BYTES_MAX)}.`,
      remedy: "Use the command below, or compress the file with gzip.",
    });
  // Otherwise this would look like a server that doesn't respond.
  await file
    .slice(0, 1)
    .arrayBuffer()
    .catch(() => {
      throw new Failure(0, {
        what: "The browser can't read this file.",
        remedy: "If it has changed, choose it again. For a folder, use the command below.",
      });
    });
  return (await request("POST", urlOf(upload, action), file, signal)).json();
}

/** The last data stays while the next check runs. A new `round` checks again. */
export function useFileCheck(upload: Upload, round: number) {
  const question = `${urlOf(upload, "check")} ${round}`;
  const [last, setLast] = useState<{ question?: string; data?: Api["LoadedFile"]; error?: Failure }>({});
  useEffect(() => {
    if (lackOf(upload)) return;
    const abort = new AbortController();
    const ask = () =>
      sendFile(upload, "check", abort.signal).then(
        (data) => abort.signal.aborted || setLast({ question, data }),
        (error) => abort.signal.aborted || setLast({ question, error: asFailure(error) }),
      );
    const timer = setTimeout(ask, last.question ? PAUSE_MS : 0);
    return () => {
      abort.abort();
      clearTimeout(timer);
    };
  }, [question]);
  return { data: last.data, error: last.error, isCurrent: last.question === question };
}
