import { expect } from "@jest/globals";

import { IS_SOAK } from "../search.js";

const LIMIT_MS = 15_000;

/** Configuration of servers. Outside the soak tier, a busy host must not make them take a node for dead. */
export const HEARTBEAT_GRACE = IS_SOAK ? "" : 'server {\n  heartbeat_grace = "2m"\n}\n';

/** A command is typed only once, so a busy host must not cause an election in the middle of it. */
export const PATIENT_RAFT = `server {
  raft_multiplier = 5
  leader_wait     = "30s"
}
autopilot {
  last_contact_threshold    = "10s"
  server_stabilization_time = "2s"
}
`;

/** Prints how long something takes. In the soak tier it must end within 15 seconds. */
export async function timed<T>(what: string, work: Promise<T>): Promise<T> {
  const startedMs = performance.now();
  const result = await work;
  const elapsedMs = performance.now() - startedMs;
  process.stderr.write(`${what}: ${(elapsedMs / 1000).toFixed(1)} s\n`);
  if (IS_SOAK) expect(elapsedMs).toBeLessThan(LIMIT_MS);
  return result;
}
