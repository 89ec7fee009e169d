// What a page shows when it has no content.
import type { ComponentChildren } from "preact";
import type { Resource } from "../api/live";
import type { Api } from "../api/types";
import type { Command } from "../core/command";
import { safe, safeBlock } from "../core/text";
import { CommandBlock } from "./command";
import { Note, type Parent } from "./parts";

const MESSAGE_MAX = 2000;

export function Loading() {
  return (
    <div class="hold loading" role="status" aria-busy="true" aria-label="Loading">
      {["70%", "90%", "50%"].map((width) => (
        <span key={width} class="ghost" style={{ width }} />
      ))}
    </div>
  );
}

export function Empty({ title, command, children }: Parent & { title: string; command?: Command }) {
  return (
    <div class="hold">
      <h2>{safe(title)}</h2>
      {children && <p>{children}</p>}
      {command && <CommandBlock command={command} />}
    </div>
  );
}

function Explanation({ error }: { error: Api["ApiError"] }) {
  return (
    <>
      {error.why && <p>{safeBlock(error.why, MESSAGE_MAX)}</p>}
      {error.remedy && <p>{safeBlock(error.remedy, MESSAGE_MAX)}</p>}
    </>
  );
}

export function Failed({ error }: { error: Api["ApiError"] }) {
  return (
    <div class="hold" role="alert">
      <h2 class="failed">{safe(error.what)}</h2>
      <Explanation error={error} />
      {error.code && (
        <p>
          <code class="dim">{error.code}</code>
        </p>
      )}
    </div>
  );
}

export function ErrorNote({ error }: { error?: Api["ApiError"] | null }) {
  if (!error) return null;
  return (
    <div role="alert">
      <Note level="bad">
        <b>{safeBlock(error.what, MESSAGE_MAX)}</b>
        <Explanation error={error} />
      </Note>
    </div>
  );
}

interface LoadedProps<T> {
  resource: Resource<T>;
  children: (data: T) => ComponentChildren;
}

export function Loaded<T>({ resource: { data, error }, children }: LoadedProps<T>) {
  if (data === undefined) return error ? <Failed error={error} /> : <Loading />;
  return (
    <>
      {error && (
        <div class="stale-bar" role="alert">
          <b>Not live.</b> {safe(error.what)}
        </div>
      )}
      {children(data)}
    </>
  );
}
