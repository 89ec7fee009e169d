// Requests, and the one form that all their errors take.
import { signal } from "@preact/signals";
import type { Api } from "./types";

/** True once the server has asked for a login. */
export const needsLogin = signal(false);

export class Failure extends Error {
  readonly code: string;
  readonly what: string;
  readonly why: string | null;
  readonly remedy: string | null;

  /** The status is 0 if there was no response. */
  constructor(
    readonly status: number,
    error: Partial<Api["ApiError"]> = {},
  ) {
    super(error.what ?? `The server responded with status ${status}.`);
    this.code = error.code ?? "";
    this.what = this.message;
    this.why = error.why ?? null;
    this.remedy = error.remedy ?? null;
  }
}

export const asFailure = (error: unknown) =>
  error instanceof Failure ? error : new Failure(0, { what: error instanceof Error ? error.message : String(error) });

export const refusal = (status: number, body: unknown) =>
  new Failure(status, (body as Api["ErrorResponse"] | null)?.error);

/** A `Blob` is sent as it is, and any other body as JSON. */
export async function request(method: string, url: string, body?: unknown, signal?: AbortSignal, accept = "*/*") {
  const isFile = body instanceof Blob;
  const type = isFile ? "application/octet-stream" : "application/json";
  const headers = method === "GET" ? undefined : { accept, "x-mainstem": "1", "content-type": type };
  const response = await fetch(url, { method, headers, body: isFile ? body : JSON.stringify(body), signal }).catch(
    () => {
      signal?.throwIfAborted();
      throw new Failure(0, { what: "The console's server doesn't respond.", remedy: "Check that it is running." });
    },
  );
  if (response.status === 401) needsLogin.value = true;
  if (!response.ok) throw refusal(response.status, await response.json().catch(() => null));
  return response;
}

export const get = async <T>(url: string, signal?: AbortSignal): Promise<T> =>
  (await request("GET", url, undefined, signal)).json();

export const send = async <T = null>(method: string, url: string, body?: unknown): Promise<T> =>
  (await request(method, url, body)).json();
