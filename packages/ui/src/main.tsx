import { render } from "preact";

import { App, followConsulAddress } from "./app.js";
import { startLive } from "./data/live.js";
import { joinTabs } from "./data/session.js";
import { applyTheme } from "./theme.js";

applyTheme();
await Promise.all([joinTabs(), followConsulAddress()]);
startLive();
const root = document.getElementById("app");
if (root !== null) render(<App />, root);
