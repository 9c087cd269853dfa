import { Store } from "./store.js";

/** Whether the tab is visible. A hidden tab releases its connections for the others. */
export const tabVisible = new Store(document.visibilityState === "visible");

document.addEventListener("visibilitychange", () => tabVisible.set(document.visibilityState === "visible"));
