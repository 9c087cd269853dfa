// Allocations on nodes that do not respond. Their tasks may still run, and no report of their end can be expected.
import type { AllocationFacts } from "@steppe/structs/outcomes";
import { AllocClientStatus, clientTerminal } from "@steppe/structs/status";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { unfinished, type Verdict } from "./verdict.js";

const isUnreachable = ({ ClientStatus }: AllocationFacts): boolean =>
  ClientStatus === AllocClientStatus.unknown || ClientStatus === AllocClientStatus.lost;

/** The verdict if all allocations that have yet to stop are on unreachable nodes, which may never return. */
export function judgeUnreachable(left: readonly AllocationFacts[]): Verdict | undefined {
  const [first] = left;
  if (!first || !left.every(isUnreachable)) return undefined;
  const others = left.length > 1 ? `, and so may ${left.length - 1} more` : "";
  return unfinished(
    `${first.Name} may still run, because its node does not respond${others}`,
    `It stops when the node returns: see \`steppe node status ${first.NodeName}\``,
  );
}

/**
 * The allocations whose end a command waits for. One that becomes `lost` has not ended. One that was lost before the
 * command does not count, or a dead machine would fail every later stop of its jobs.
 */
export class AwaitedAllocations {
  readonly #ids = new Set<string>();

  /** `before` was read before the command's write, because a node can be lost between the write and the first look. */
  constructor(before: readonly AllocationFacts[] = []) {
    this.add(before);
  }

  add(allocations: readonly AllocationFacts[]): void {
    for (const alloc of allocations) if (!clientTerminal(alloc)) this.#ids.add(alloc.ID);
  }

  lostAmong<Alloc extends AllocationFacts>(allocations: readonly Alloc[]): Alloc[] {
    return allocations.filter(({ ID, ClientStatus }) => ClientStatus === AllocClientStatus.lost && this.#ids.has(ID));
  }
}

/** A job's allocations before a command stops them. A failed read must not prevent the stop. */
export async function readBeforeStop({ api, flags }: Invocation, job: NamespacedId): Promise<AllocationFacts[]> {
  if (flags.switch("detach")) return [];
  return api.request("listJobAllocations", byId(job, { all: true })).catch(() => []);
}
