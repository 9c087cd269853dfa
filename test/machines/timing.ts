import { expect } from "@jest/globals";

import { IS_SOAK } from "../search.js";

const LIMIT_MS = 15_000;

/** Configuration of servers. Outside the soak tier, a busy host must not make them take a node for dead. */
export const HEARTBEAT_GRACE = IS_SOAK ? "" : 'server {\n  heartbeat_grace = "2m"\n}\n';

/** Prints how long something takes. In the soak tier it must end within 15 seconds. */
export async function timed<T>(what: string, work: Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = await work;
  const elapsedMs = performance.now() - startedMs;
  process.stderr.write(`${what}: ${(elapsedMs / 1000).toFixed(1)} s\n`);
  if (IS_SOAK) expect(elapsedMs).toBeLessThan(LIMIT_MS);
  return result;
}
