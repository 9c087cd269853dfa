import { onOutputError } from "./closed-output.js";
import { versionText } from "./version-text.js";

process.stdout.on("error", onOutputError);

// Without a listener, SIGUSR1 makes Node open its debugger port, where any local user could run code in this process.
process.on("SIGUSR1", () => undefined);

const argv = process.argv.slice(2);
// Scripts call this most often, so it loads nothing else.
if (argv.length === 1 && argv[0] === "version") process.stdout.write(versionText());
// No top-level `await`: the bundles of this file are CommonJS scripts.
else
  void import("./main.js").then(async ({ run }) => {
    process.exitCode = await run(argv);
  });
