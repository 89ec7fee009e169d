// The login. It takes the place of the frame and keeps the address, so the same page returns afterwards.
import { useLayoutEffect, useRef } from "preact/hooks";
import { useAction, useGet } from "../api/hooks";
import { send } from "../api/http";
import { me } from "../api/live";
import type { Api } from "../api/types";
import { Icon } from "../kit/icon";
import { Note } from "../kit/parts";
import { ErrorNote } from "../kit/states";
import { SignOn } from "./sign-on";

/** A reload drops everything that the previous user has seen. */
export const logOut = () => send("POST", "/api/logout").then(() => location.reload());

export function Login() {
  const user = useRef<HTMLInputElement>(null);
  const password = useRef<HTMLInputElement>(null);
  const previous = me.value?.user;
  const hasSignOn = useGet<Api["LoginWays"]>("/api/login").data?.sso ?? false;
  const { run, busy, error } = useAction(async () => {
    try {
      await send("POST", "/api/login", { user: user.current?.value, password: password.current?.value });
    } catch (error) {
      password.current?.select();
      throw error;
    }
    location.reload();
  });
  useLayoutEffect(() => {
    document.title = "Log in · Mainstem";
    (previous ? password : user).current?.focus();
  }, []);
  function submit(event: Event) {
    event.preventDefault();
    void run();
  }
  return (
    <main class="login">
      <form onSubmit={submit}>
        <p class="brand">
          <Icon name="logo" />
          Mainstem
        </p>
        <h1>Log in</h1>
        {previous && !error && <Note>Your session has ended. Log in to continue where you were.</Note>}
        <SignOn isOffered={hasSignOn} />
        <label>
          User
          <input
            ref={user}
            name="username"
            autocomplete="username"
            autocapitalize="off"
            spellcheck={false}
            defaultValue={previous ?? ""}
            required
          />
        </label>
        <label>
          Password
          <input ref={password} name="password" type="password" autocomplete="current-password" required />
        </label>
        <ErrorNote error={error} />
        <button class={hasSignOn ? "btn" : "btn go"} aria-disabled={busy || undefined}>
          Log in
        </button>
        <p class="dim">
          Use the same user as for Kafka. An admin creates one with <code>mainstem user create</code>.
        </p>
      </form>
    </main>
  );
}
