// How components read and write.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { asFailure, get, type Failure } from "./http";
import { retain, watchOf, type Resource } from "./live";

export function useLiveAll<T>(urls: readonly string[]) {
  useLayoutEffect(() => {
    const releases = urls.map(retain);
    return () => releases.forEach((release) => release());
  }, [urls.join(" ")]);
  return urls.map((url) => watchOf(url).resource.value as Resource<T>);
}

/** With `keep`, the previous URL's data stays until the new URL responds. */
export function useLive<T>(url: string | null, { keep = false } = {}): Resource<T> {
  const shown = useRef<Resource<T>>({});
  const [resource = {}] = useLiveAll<T>(url === null ? [] : [url]);
  const isLoading = url !== null && resource.data === undefined && !resource.error;
  if (!(keep && isLoading)) shown.current = resource;
  return shown.current;
}

/** `isCurrent` is false until this URL has responded. */
export function useGet<T>(
  url: string | null,
  { keep = false } = {},
): Resource<T> & { isCurrent: boolean; reload: () => void } {
  const [last, setLast] = useState<{ url: string; resource: Resource<T> }>();
  const [round, setRound] = useState(0);
  useEffect(() => {
    if (url === null) return;
    const abort = new AbortController();
    const settle = (resource: Resource<T>) => abort.signal.aborted || setLast({ url, resource });
    get<T>(url, abort.signal).then(
      (data) => settle({ data }),
      (error) => settle({ error: asFailure(error) }),
    );
    return () => abort.abort();
  }, [url, round]);
  const isCurrent = last?.url === url;
  const applies = url !== null && (keep || isCurrent);
  return { ...(applies && last?.resource), isCurrent, reload: () => setRound((round) => round + 1) };
}

/** `run` never throws, and does nothing while an earlier call is at work. */
export function useAction<Args extends unknown[]>(work: (...args: Args) => unknown) {
  const [state, setState] = useState<{ busy: boolean; error?: Failure }>({ busy: false });
  const running = useRef(false);
  async function run(...args: Args) {
    if (running.current) return;
    running.current = true;
    setState({ busy: true });
    try {
      await work(...args);
      setState({ busy: false });
    } catch (error) {
      setState({ busy: false, error: asFailure(error) });
    }
    running.current = false;
  }
  return { ...state, run };
}
