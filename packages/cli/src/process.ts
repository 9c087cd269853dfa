import { run } from "./main.js";

// `steppe job status | head` closes the pipe: that is no error.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(0);
  throw error;
});

// Without a listener, SIGUSR1 makes Node open its debugger port, where any local user could run code in this process.
process.on("SIGUSR1", () => undefined);

// No top-level `await`: the agent's bundle of this file is a CommonJS script.
void run(process.argv.slice(2)).then((code) => {
  process.exitCode = code;
});
