// Starts the console.
import { render } from "preact";
import { needsLogin } from "./api/http";
import { startLive } from "./api/live";
import { startRouter } from "./kit/address";
import { startKeys } from "./shell/actions";
import { App } from "./shell/app";
import { isBackFromProvider } from "./shell/sign-on";

needsLogin.value = isBackFromProvider();
startLive();
startRouter();
startKeys();
render(<App />, document.body);
