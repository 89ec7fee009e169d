// Asks the server about a form's content, once the typing pauses.

import { useEffect, useState } from "preact/hooks";
import { asFailure, send, type Failure } from "./http";

const PAUSE_MS = 250;

/** The last data stays while the next loads. `isCurrent` says whether the answer belongs to this body. A new `revision` asks again. */
export function useCheck<T>(url: string | null, body: unknown, revision?: unknown) {
  const question = JSON.stringify([url, body, revision]);
  const [answer, setAnswer] = useState<{ question?: string; data?: T; error?: Failure }>({});
  useEffect(() => {
    if (url === null) return setAnswer({});
    let isWanted = true;
    const ask = () =>
      send<T>("POST", url, body).then(
        (data) => isWanted && setAnswer({ question, data }),
        (error) => isWanted && setAnswer(({ data }) => ({ question, data, error: asFailure(error) })),
      );
    const timer = setTimeout(ask, answer.question ? PAUSE_MS : 0);
    return () => {
      isWanted = false;
      clearTimeout(timer);
    };
  }, [question]);
  return { data: answer.data, error: answer.error, isCurrent: answer.question === question };
}
