// The frame around every page.
import { useLayoutEffect, useRef } from "preact/hooks";
import { needsLogin } from "../api/http";
import { staleSeconds } from "../api/live";
import * as format from "../core/format";
import { safe } from "../core/text";
import { IconButton } from "../kit/button";
import { Icon } from "../kit/icon";
import { focusMain } from "../kit/keys";
import { classes } from "../kit/parts";
import { hasRange } from "../kit/range";
import { isNarrow } from "../kit/size";
import { toastText } from "../kit/toast";
import { closeOverlay, overlay, switchTheme } from "./actions";
import { FileDrop } from "./drop";
import { Help, StatusLine } from "./help";
import { Login } from "./login";
import { Navigation } from "./navigation";
import { Outlet } from "./outlet";
import { Palette } from "./palette";
import { RangePicker } from "./range-picker";
import { route } from "./routes";

export function App() {
  if (needsLogin.value) return <Login />;
  return (
    <>
      <a class="skip" href="#main">
        Skip to content
      </a>
      <Navigation />
      <TopBar />
      <Main />
      <StatusLine />
      <Overlays />
    </>
  );
}

function TopBar() {
  const { section, name } = route.value;
  const search = () => (overlay.value = "palette");
  return (
    <header class="top">
      {isNarrow.value && <IconButton icon="menu" label="Menu" onClick={() => (overlay.value = "menu")} />}
      <ol class="crumbs" aria-label="You are here">
        {name && (
          <li>
            <a href={section?.href}>{section?.title}</a>
          </li>
        )}
        <li>
          <span aria-current="location">{safe(name) || section?.title}</span>
        </li>
      </ol>
      {hasRange.value && <RangePicker />}
      {isNarrow.value ? (
        <IconButton icon="search" label="Search" onClick={search} />
      ) : (
        <button class="find" onClick={search}>
          <Icon name="search" />
          Search or jump to<kbd aria-hidden="true">/</kbd>
        </button>
      )}
      <IconButton icon="theme" label="Switch between light and dark" onClick={switchTheme} />
    </header>
  );
}

function Main() {
  const { page, name, tab } = route.value;
  const identity = `${page}/${name}`;
  const shown = useRef(identity);
  useLayoutEffect(() => {
    // On the first page, Tab starts at the top of the document.
    if (shown.current !== identity) focusMain();
    shown.current = identity;
  }, [identity]);
  const isStale = staleSeconds.value > 0;
  return (
    <main key={identity} id="main" class={classes(isStale && "stale")} tabIndex={-1}>
      {isStale && (
        <div class="stale-bar">
          <b>Not live for {format.duration(staleSeconds.value)}.</b>
          <span role="status">The console is reconnecting.</span>
        </div>
      )}
      <Outlet page={page} name={name} tab={tab} />
    </main>
  );
}

function Overlays() {
  return (
    <>
      {overlay.value === "palette" && <Palette />}
      {overlay.value === "help" && <Help />}
      {overlay.value === "menu" && <div class="scrim" onClick={closeOverlay} />}
      <FileDrop />
      <div class="toasts" role="status">
        {toastText.value && <div class="toast">{toastText.value}</div>}
      </div>
    </>
  );
}
