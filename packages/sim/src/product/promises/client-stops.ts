// `stop_on_client_after`, by docs/operating/nodes.md.
import type { Allocation } from "@steppe/structs";

import type { Model } from "../model/model.js";
import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";
import { durationMs, groupOf } from "./entry.js";

const ALONE = "a copy with stop_on_client_after runs alone";
/** How late an agent may notice that the time has passed. */
const NOTICE_MS = 1100;
/** The `heartbeat_grace` of the simulated servers. */
const GRACE_MS = 2000;

export class ClientStopPromises {
  readonly #model: Model;
  readonly #state: CommittedState;
  readonly #nodes: Nodes;

  constructor(model: Model, state: CommittedState, nodes: Nodes) {
    this.#model = model;
    this.#state = state;
    this.#nodes = nodes;
  }

  /** Whether the copy's node has just been without the servers for long enough to stop it. */
  mayStop(copy: Application, machine: Machine): boolean {
    const { nowMs } = this.#state;
    const limitMs = this.#limitMs(copy);
    // A stop that has begun goes on when the servers respond again.
    const sinceMs = nowMs - NOTICE_MS - this.#shutdownDelayMs(copy, machine);
    return machine.contactsMs.some((fromMs, at, all) => {
      const toMs = all[at + 1] ?? nowMs;
      return toMs >= sinceMs && toMs - fromMs >= limitMs;
    });
  }

  overdue(): Problem | undefined {
    for (const machine of this.#nodes.machines)
      for (const copy of machine.running) {
        const dueForMs = Math.min(this.#silentMs(machine) - this.#limitMs(copy), this.#state.nowMs - copy.startedMs);
        if (copy.isStopping || dueForMs <= NOTICE_MS + this.#shutdownDelayMs(copy, machine)) continue;
        const text = `${copy.name} still runs on ${machine.name} after its stop_on_client_after`;
        return { rule: "a node without servers stops the copy", text, job: copy.jobID };
      }
    return undefined;
  }

  onLaunch(copy: Application, own: Machine, alloc: Allocation): Problem | undefined {
    if (copy.task !== MAIN_TASK || this.#limitMs(copy) === Infinity || alloc.DeploymentStatus?.Canary) return undefined;
    if (this.#nodes.startsOf(alloc.ID).length > 0 || this.#model.hasHappened("restore", "", 0)) return undefined;
    const row = this.#state.view.get("allocations", alloc.ID);
    const isReplaced = this.#nodes.startsOf(row?.NextAllocation ?? "").at(-1)?.isRunning === true;
    if (isReplaced && this.mayStop(copy, own))
      return { rule: ALONE, text: `${describe(alloc)} starts beside its replacement`, job: copy.jobID };
    for (const machine of this.#nodes.machines) {
      const old = machine.running.find(({ name }) => name === copy.name);
      if (!old || !this.#mustHaveEnded(old, machine)) continue;
      const text = `${describe(alloc)} starts while ${old.allocationId.slice(0, 4)} runs on ${machine.name}`;
      return { rule: ALONE, text, job: copy.jobID };
    }
    return undefined;
  }

  #mustHaveEnded(old: Application, machine: Machine): boolean {
    const { contactsMs, settings } = machine;
    if (this.#model.hasHappened("purgeNode", settings.id, 0)) return false;
    const row = this.#state.view.get("allocations", old.allocationId);
    if (!row || isLive(row) || row.DesiredTransition?.StartFirst || row.DeploymentStatus?.Canary) return false;
    // A move with `start_first` has had its replacement beside it, and that may have been replaced since.
    if (this.#nodes.startsOf(row.NextAllocation ?? "").length > 0) return false;
    return row.ClientStatus === "lost" || this.#state.nowMs - (contactsMs.at(-1) ?? 0) >= GRACE_MS;
  }

  #limitMs({ jobID }: Application): number {
    return this.#model.rules.get(jobID)?.stopOnClientAfterMs ?? Infinity;
  }

  /** For how long the present agent has had no response. */
  #silentMs(machine: Machine): number {
    if (!this.#nodes.agentOn(machine)) return 0;
    return this.#state.nowMs - Math.max(machine.agentStartedMs, machine.contactsMs.at(-1) ?? 0);
  }

  #shutdownDelayMs({ allocationId }: Application, machine: Machine): number {
    const alloc = this.#nodes.agentOn(machine)?.allocations.get(allocationId)?.allocation;
    return durationMs(alloc && groupOf(alloc)?.ShutdownDelay);
  }
}
