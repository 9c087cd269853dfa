import type { SimulatedFleet } from "./simulated-fleet.js";
import { NotYet } from "../until.js";

const PAGE = 1000;

export interface ItemState {
  readonly workItem: { readonly internalTaskID: string };
  readonly status: string;
  readonly attempts: number;
  readonly taskOutput: unknown;
}

/** Makes engines with a build each. Returns their IDs. */
export async function addEngines(
  fleet: SimulatedFleet,
  { engines, instances }: { engines: number; instances: number },
): Promise<string[]> {
  const ids: string[] = [];
  for (let index = 0; index < engines; index++) {
    const made = await demand(fleet, "/engine/create", {
      engineName: `engine-${index}`,
      instances: instances / engines,
    });
    const id = made.engineID as string;
    // A sixth of a host: instances are spread over all of them.
    await demand(fleet, `/engine/${id}/build/create`, { dockerImage: "engine:1", softVCPULimit: 2500 });
    ids.push(id);
  }
  return ids;
}

/** Puts work into the queues of these engines, the same share into each. */
export async function addWork(fleet: SimulatedFleet, engines: readonly string[], items: number): Promise<void> {
  for (const id of engines) {
    const workItem = Array.from({ length: items / engines.length }, () => ({ taskPayload: {}, maxAttempts: 1000 }));
    for (let at = 0; at < workItem.length; at += PAGE)
      await demand(fleet, `/engine/${id}/work`, { workItem: workItem.slice(at, at + PAGE) });
  }
}

// eslint-disable-next-line @typescript-eslint/no-explicit-any
async function demand(fleet: SimulatedFleet, path: string, body: object): Promise<any> {
  for (let attempt = 0; attempt < 50; attempt++) {
    const { status, json } = await fleet.post(path, body);
    if (status === 200 || status === 201) return json;
    if (status !== 503 && status !== 0) throw new Error(`${path}: ${status} ${JSON.stringify(json)}`);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  throw new Error(`${path}: no controller answers`);
}

/** How many items of all engines are in each status. */
export async function countWork(fleet: SimulatedFleet, engines: readonly string[]): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  for (const id of engines) {
    const { status, json } = await fleet.get(`/engine/${id}/workcount`);
    if (status !== 200) throw new NotYet(`no counts: ${status}`);
    for (const [name, count] of Object.entries(json.result as Record<string, number>))
      counts[name] = (counts[name] ?? 0) + count;
  }
  return counts;
}

export async function listWork(fleet: SimulatedFleet, engines: readonly string[]): Promise<ItemState[]> {
  const found: ItemState[] = [];
  for (const id of engines) {
    for (let offset = 0; ; offset += PAGE) {
      const { status, json } = await fleet.get(`/engine/${id}/work?limit=${PAGE}&offset=${offset}`);
      if (status !== 200) throw new NotYet(`no list of work: ${status}`);
      const items = json.result as ItemState[];
      found.push(...items);
      if (items.length < PAGE) break;
    }
  }
  return found;
}
