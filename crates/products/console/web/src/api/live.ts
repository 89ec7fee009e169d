// One signal per watched URL. The tab's one event stream fills them all.
import { batch, computed, signal, type Signal } from "@preact/signals";
import { asFailure, get, needsLogin, refusal, send, type Failure } from "./http";
import { events } from "./streams";
import type { Api } from "./types";

export interface Resource<T> {
  data?: T;
  error?: Failure;
}

interface Watch {
  resource: Signal<Resource<unknown>>;
  users: number;
  releasedAt: number;
}

interface Stream {
  abort: AbortController;
  openedAt: number;
  id?: string;
  announced?: string;
  announcing?: boolean;
}

const BEAT_MS = 1000;
const STALE_MS = 4000;
const SILENCE_MS = 20_000;
const RETRY_MS = 2000;
/** A browser has six connections per host, so a hidden tab must give its own back. */
const HIDDEN_MS = 5000;
/** If a URL is dropped and soon watched again, the server may notice neither and won't repeat the response. */
const LINGER_MS = 5000;

const watches = new Map<string, Watch>();
let stream: Stream | undefined;
let heardAt = Date.now();
let visibleAt = Date.now();

/** The server's time at the last tick. */
export const now = signal(Date.now());
/** 0 while updates arrive. */
export const staleSeconds = signal(0);

export function watchOf(url: string) {
  const watch: Watch = watches.get(url) ?? { resource: signal({}), users: 0, releasedAt: Date.now() };
  watches.set(url, watch);
  return watch;
}

/** Watches a URL until the returned function is called. */
export function retain(url: string) {
  const watch = watchOf(url);
  watch.users += 1;
  queueMicrotask(announce);
  return () => {
    watch.users -= 1;
    watch.releasedAt = Date.now();
    queueMicrotask(announce);
  };
}

export const me = computed(() => watchOf("/api/me").resource.value.data as Api["Me"] | undefined);

/** Sends one list at a time, so that an old list can't overtake a newer one. */
async function announce() {
  const current = stream;
  const watch = [...watches].filter(([, { users }]) => users > 0).map(([url]) => url);
  if (!current?.id || current.announcing || current.announced === watch.join(" ")) return;
  current.announcing = true;
  try {
    await send("POST", `/api/live/${current.id}`, { watch });
    current.announced = watch.join(" ");
    current.announcing = false;
    queueMicrotask(announce);
  } catch {
    current.abort.abort();
  }
}

function apply(tick: Extract<Api["LiveEvent"], { at_ms: number }>) {
  heardAt = Date.now();
  staleSeconds.value = 0;
  now.value = tick.at_ms;
  for (const [url, { status, body }] of Object.entries(tick.changed)) {
    const { resource } = watchOf(url);
    // During an outage, the last data is still useful.
    const kept = status >= 500 ? resource.peek().data : undefined;
    resource.value = status < 400 ? { data: body } : { data: kept, error: refusal(status, body) };
  }
}

/** Without a stream, a page still gets its first data or an error. */
function loadMissing() {
  if (needsLogin.peek()) return;
  for (const [url, { resource, users }] of watches) {
    const isMissing = () => resource.peek().data === undefined;
    const settle = (result: Resource<unknown>) => {
      if (isMissing()) resource.value = result;
    };
    if (users === 0 || !isMissing()) continue;
    get(url).then(
      (data) => settle({ data }),
      (error) => settle({ error: asFailure(error) }),
    );
  }
}

async function connect() {
  const current: Stream = { abort: new AbortController(), openedAt: Date.now() };
  stream = current;
  try {
    for await (const { data } of events<Api["LiveEvent"]>("/api/live", { signal: current.abort.signal })) {
      if ("id" in data) {
        current.id = data.id;
        void announce();
      } else {
        batch(() => apply(data));
      }
    }
  } catch {
    loadMissing();
  }
  current.id = undefined;
  setTimeout(() => (stream = undefined), RETRY_MS);
}

function beat() {
  if (needsLogin.peek()) return;
  const time = Date.now();
  for (const [url, { users, releasedAt }] of watches) {
    if (users === 0 && time - releasedAt > LINGER_MS && !stream?.announcing) watches.delete(url);
  }
  if (document.hidden) {
    if (time - visibleAt > HIDDEN_MS) stream?.abort.abort();
    return;
  }
  const hasReturned = time - visibleAt > HIDDEN_MS;
  visibleAt = time;
  if (!hasReturned && time - heardAt > STALE_MS) staleSeconds.value = Math.round((time - heardAt) / 1000);
  if (!stream) void connect();
  else if (time - Math.max(heardAt, stream.openedAt) > SILENCE_MS) stream.abort.abort();
}

export function startLive() {
  retain("/api/me");
  void connect();
  setInterval(beat, BEAT_MS);
  document.addEventListener("visibilitychange", beat);
}
