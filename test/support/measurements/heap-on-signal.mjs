// Preloaded into an agent: on SIGUSR2 it collects garbage, and prints how much memory is still in use.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

process.on("SIGUSR2", () => {
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  process.stderr.write(`heap in use: ${heapUsed + arrayBuffers}\n`);
});
