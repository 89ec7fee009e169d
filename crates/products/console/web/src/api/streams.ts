// Reads NDJSON and server-sent events. Unlike EventSource, this reports why a request failed.
import { request } from "./http";

interface StreamOptions {
  /** Makes the request a POST. */
  body?: unknown;
  signal?: AbortSignal;
}

/** Leaving the loop disconnects, which cancels the work on the server. */
async function* textLines(url: string, { body, signal }: StreamOptions) {
  const response = await request(body === undefined ? "GET" : "POST", url, body, signal);
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  try {
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const parts = chunk.value.split("\n");
      parts[0] = partial + parts[0];
      partial = parts.pop() ?? "";
      yield* parts;
    }
  } finally {
    // A broken stream repeats the error that `read` has thrown.
    reader.cancel().catch(() => {});
  }
}

export async function* lines<T>(url: string, options: StreamOptions = {}): AsyncGenerator<T> {
  for await (const line of textLines(url, options)) {
    if (line.trim()) yield JSON.parse(line);
  }
}

/** The server sends the data of an event as one line of JSON, after its name. */
export async function* events<T>(url: string, options: StreamOptions = {}): AsyncGenerator<{ name: string; data: T }> {
  let name = "";
  for await (const line of textLines(url, options)) {
    if (line.startsWith("event:")) name = line.slice("event:".length).trim();
    if (line.startsWith("data:")) yield { name, data: JSON.parse(line.slice("data:".length)) };
  }
}
