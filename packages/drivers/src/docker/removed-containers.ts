// Docker keeps its last few hundred events in memory, and so the exit code of a container that was removed since.
import { NS_PER_MS } from "@steppe/shared";

import { exitOf } from "../container/container-handle.js";
import { readRecord, wasStoppedByEngine } from "../container/container-record.js";
import type { ExitResult, HandleState, TaskConfig } from "../contract/driver.js";
import { type Engine, isPodman } from "../engine/engine.js";
import { progressLines } from "../engine/progress.js";

const TIMEOUT_MS = 10_000;

interface ContainerEvent {
  readonly timeNano?: number;
  readonly Actor?: { readonly Attributes?: { readonly exitCode?: string } };
}

/** See `Driver.findExit`. Podman's events outlast a reboot, and have another form. */
export async function exitFromEvents(
  engine: Engine,
  state: HandleState,
  { stateDirectory }: TaskConfig,
  nowMs: number,
): Promise<ExitResult | undefined> {
  const record = await readRecord(stateDirectory);
  if (record === undefined || record.id !== state["containerId"] || isPodman(await engine.version())) return undefined;
  const filters = JSON.stringify({ type: ["container"], container: [record.id], event: ["die"] });
  // Without `until` the response would never end.
  const query = new URLSearchParams({ since: "1", until: (nowMs / 1000).toFixed(3), filters });
  const body = await engine.stream({ path: `/events?${String(query)}`, timeoutMs: TIMEOUT_MS });
  let last: ContainerEvent | undefined;
  for await (const line of progressLines(body)) last = line as ContainerEvent;
  const code = Number.parseInt(last?.Actor?.Attributes?.exitCode ?? "", 10);
  if (Number.isNaN(code) || (await wasStoppedByEngine(engine, record, false))) return undefined;
  return { ...exitOf({ ExitCode: code }), exitedAtMs: last?.timeNano && Math.floor(last.timeNano / NS_PER_MS) };
}
