// Starts agents as child processes, waits for them, and ends only what it started.
import { spawn } from "node:child_process";

import { steppe } from "./prepare.mjs";

const children = new Set();

/** Starts `steppe ...args`; `onExit(code)` is called when it ends by itself. */
export function startAgent(args, { stdio = "inherit", onExit } = {}) {
  const child = spawn(process.execPath, [steppe, ...args], { stdio });
  children.add(child);
  child.on("exit", (code) => {
    children.delete(child);
    onExit?.(code);
  });
  return child;
}

/** Ends all that were started, by SIGTERM, and waits until they are gone. */
export async function stopAgents() {
  const running = [...children];
  await Promise.all(
    running.map(
      (child) =>
        new Promise((resolve) => {
          child.once("exit", resolve);
          child.kill("SIGTERM");
          setTimeout(() => child.kill("SIGKILL"), 15_000).unref();
        }),
    ),
  );
}

/** Ends everything at Ctrl-C or SIGTERM, then this process. */
export function stopOnSignals(say) {
  let stopping = false;
  for (const signal of ["SIGINT", "SIGTERM"]) {
    process.on(signal, () => {
      if (stopping) return;
      stopping = true;
      say?.();
      void stopAgents().then(() => process.exit(0));
    });
  }
  return () => stopping;
}

/** One JSON request; throws with the answer's text where it is no success. */
export async function request(address, path, { method = "GET", body, timeoutMs = 10_000 } = {}) {
  const response = await fetch(`http://${address}${path}`, {
    method,
    signal: AbortSignal.timeout(timeoutMs),
    ...(body === undefined ? {} : { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } }),
  });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text === "" ? undefined : JSON.parse(text);
}

/** Retries `check` until it returns a value. There is no time limit, because a busy machine can take minutes. */
export async function waitFor(what, check) {
  const reminder = setInterval(() => console.log(`Still waiting for ${what}. Ctrl-C stops.`), 30_000);
  for (;;) {
    const value = await check().catch(() => undefined);
    if (value) {
      clearInterval(reminder);
      return value;
    }
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
