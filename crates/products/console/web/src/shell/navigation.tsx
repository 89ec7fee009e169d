// The list of sections. On a phone it is a menu.
import { useLayoutEffect, useRef } from "preact/hooks";
import { useLive } from "../api/hooks";
import { asFailure } from "../api/http";
import { me } from "../api/live";
import type { Got } from "../api/types";
import * as format from "../core/format";
import { safe } from "../core/text";
import { Button } from "../kit/button";
import { Icon } from "../kit/icon";
import { Status, classes } from "../kit/parts";
import { SEVERITIES } from "../kit/severity";
import { toast } from "../kit/toast";
import { closeOverlay, isChording, overlay } from "./actions";
import { logOut } from "./login";
import { SECTIONS, route, type Section } from "./routes";

function Count({ id }: Pick<Section, "id">) {
  const { data } = useLive<Got<"/api/counts">>("/api/counts");
  const counts: Record<string, number | null | undefined> = {
    ...data,
    groups: data?.user_groups,
    cluster: data?.nodes,
  };
  return counts[id] ? <span class="count">{format.count(counts[id])}</span> : null;
}

/** Counts what the Overview lists, so it also works while the cluster is unreachable. */
function ProblemCount() {
  const { data } = useLive<Got<"/api/overview">>("/api/overview");
  const worst = data?.problems[0];
  if (!worst) return null;
  return (
    <span class="count">
      <Status level={SEVERITIES[worst.severity].level}>{format.count(data.problem_count)}</Status>
    </span>
  );
}

function Account() {
  const { user, role } = me.value ?? {};
  if (!user) return null;
  return (
    <div class="nav-end account">
      <div class="clip">
        <b class="clip">{safe(user)}</b>
        {role ?? "no role"}
      </div>
      <Button small onClick={() => logOut().catch((error) => toast(asFailure(error).what))}>
        Log out
      </Button>
    </div>
  );
}

export function Navigation() {
  const isOpen = overlay.value === "menu";
  const home = useRef<HTMLAnchorElement>(null);
  useLayoutEffect(() => {
    if (isOpen) home.current?.focus();
  }, [isOpen]);
  return (
    <nav
      class={classes("nav", isOpen && "open", isChording.value && "chording")}
      aria-label="Main"
      onClick={closeOverlay}
    >
      <div class="nav-top">
        <a ref={home} class="brand" href="/">
          <Icon name="logo" />
          Mainstem
        </a>
      </div>
      <ul>
        {SECTIONS.map(({ id, href, title, key }) => (
          <li key={id}>
            <a href={href} aria-current={id === route.value.section?.id ? "page" : undefined}>
              <Icon name={id} />
              {title}
              {id === "alerts" ? <ProblemCount /> : <Count id={id} />}
              <kbd class="chord" aria-hidden="true">
                {key}
              </kbd>
            </a>
          </li>
        ))}
      </ul>
      <Account />
      {me.value && (
        <div class="nav-end">
          <b class="clip">{me.value.bootstrap}</b>mainstem {me.value.version}
        </div>
      )}
    </nav>
  );
}
