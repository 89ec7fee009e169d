// Starts the console.
import { render } from "preact";
import { startLive } from "./api/live";
import { startRouter } from "./kit/address";
import { startKeys } from "./shell/actions";
import { App } from "./shell/app";

startLive();
startRouter();
startKeys();
render(<App />, document.body);
