// Single sign-on: leaves for the identity provider, and finishes when it sends the browser back.
import { useLayoutEffect } from "preact/hooks";
import { useAction } from "../api/hooks";
import { Failure, send } from "../api/http";
import type { Api } from "../api/types";
import { ErrorNote } from "../kit/states";

/** The page to return to. It stays in this tab, so no link can choose it. */
const RETURN_KEY = "sign-on-return";

export const isBackFromProvider = () => location.pathname === "/login/callback";

async function begin() {
  const { url } = await send<Api["SignOnPage"]>("POST", "/api/login/sso");
  sessionStorage.setItem(RETURN_KEY, location.href);
  location.assign(url);
}

async function finish() {
  const { code, state, error } = Object.fromEntries(new URLSearchParams(location.search));
  history.replaceState(null, "", sessionStorage.getItem(RETURN_KEY) ?? "/");
  sessionStorage.removeItem(RETURN_KEY);
  if (!code || !state) {
    // Anyone can write a link to this page, so only an error's code is shown, not its description.
    const why = error && /^\w{1,40}$/.test(error) ? `Its error is ${error}.` : null;
    throw new Failure(401, { what: "The identity provider didn't log you in.", why });
  }
  await send("POST", "/api/login/callback", { code, state });
  location.reload();
}

export function SignOn({ isOffered }: { isOffered: boolean }) {
  const { run, busy, error } = useAction((step: () => Promise<void>) => step());
  useLayoutEffect(() => {
    if (isBackFromProvider()) void run(finish);
  }, []);
  return (
    <>
      <ErrorNote error={error} />
      {isOffered && (
        <>
          <button type="button" class="btn go" aria-disabled={busy || undefined} onClick={() => run(begin)}>
            Continue with single sign-on
          </button>
          <p class="dim or">or</p>
        </>
      )}
    </>
  );
}
