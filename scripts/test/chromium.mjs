// The browser of this machine, for the tests and the benchmark of the web interface.
import { existsSync } from "node:fs";

const CANDIDATES = ["/usr/bin/chromium", "/usr/bin/chromium-browser", "/usr/bin/google-chrome"];
const executablePath = [process.env.CHROMIUM ?? "", ...CANDIDATES].find((path) => existsSync(path)) ?? "";

/** Why there is no browser, or undefined if there is one. */
export const MISSING_CHROMIUM = executablePath === "" ? "there is no Chromium: install it, or set CHROMIUM" : undefined;

/** The options of Playwright's `launch`. */
export const CHROMIUM_OPTIONS = {
  executablePath,
  args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking"],
};
