import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, clientTerminal, INGRESS_JOB } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";
import { durationMs, groupOf, runTimeMs } from "./entry.js";

/** Longer than a decision and a retry need while the servers have no fault. */
const PROMPT_MS = 2500;

/** What the leader must correct at once. Later events correct it too, so the end of a run would show nothing. */
export class PromptWork {
  readonly #state: CommittedState;
  #sinceMs = new Map<string, number>();

  constructor(state: CommittedState) {
    this.#state = state;
  }

  /** Call this several times a second. */
  overdue(): Problem | undefined {
    const { view, nowMs, hasRecentServerFault } = this.#state;
    const problems = hasRecentServerFault ? [] : [...leftovers(view, nowMs)];
    this.#sinceMs = new Map(problems.map(({ text }) => [text, this.#sinceMs.get(text) ?? nowMs]));
    return problems.find(({ text }) => nowMs - (this.#sinceMs.get(text) ?? nowMs) >= PROMPT_MS);
  }
}

function* leftovers(view: ReadView, nowMs: number): Generator<Problem> {
  for (const { ID, Name, Status } of view.scan("nodes"))
    if (Status === "disconnected" && view.byIndex("allocations", "byNode", ID).every(clientTerminal))
      yield { rule: "a dead node is given up", text: `${Name} is disconnected, although no allocation waits for it` };
  for (const alloc of view.scan("allocations")) {
    const { ID, NodeID, ClientStatus, DesiredStatus, JobID: job } = alloc;
    if (isLive(alloc) && !view.get("nodes", NodeID))
      yield { rule: "the work of a purged node is lost", text: `${describe(alloc)} is still ${ClientStatus}`, job };
    const lostAtMs =
      runTimeMs(alloc.AllocStates?.at(-1)?.Time ?? 0) + durationMs(groupOf(alloc)?.Disconnect?.LostAfter);
    const isAway = view.get("nodes", NodeID)?.Status === "disconnected";
    if (ClientStatus === "unknown" && DesiredStatus === "run" && isAway && lostAtMs < nowMs)
      yield { rule: "a dead node is given up", text: `${describe(alloc)} is unknown after its lost_after`, job };
    const { Deadline = 0, ForceDeadline = "" } = view.get("nodes", NodeID)?.DrainStrategy ?? {};
    const isOverdue = Deadline < 0 || (Deadline > 0 && runTimeMs(ForceDeadline) < nowMs);
    if (isOverdue && isLive(alloc) && ClientStatus !== "unknown" && job !== INGRESS_JOB.ID)
      yield { rule: "a drain empties its node", text: `${describe(alloc)} stays after the deadline`, job };
    const isGivenUp = ClientStatus === "lost" && DesiredStatus !== "run" && !mayStayRegistered(view, alloc);
    if (isGivenUp && view.byIndex("serviceRegistrations", "byAlloc", ID).length > 0)
      yield { rule: "the catalog is what serves", text: `${describe(alloc)} is lost, but still registered`, job };
  }
}

/** A copy with a volume may, while its job wants it, its node is away, and no later copy of its name runs. */
function mayStayRegistered(view: ReadView, alloc: Allocation): boolean {
  const key = jobKey(alloc.Namespace, alloc.JobID);
  const isReplacement = ({ Name, CreateIndex, ClientStatus }: Allocation): boolean =>
    Name === alloc.Name && CreateIndex > alloc.CreateIndex && ClientStatus === "running";
  return (
    Object.keys(groupOf(alloc)?.Volumes ?? {}).length > 0 &&
    view.get("jobs", key)?.Stop === false &&
    view.get("nodes", alloc.NodeID)?.Status !== "ready" &&
    !view.byIndex("allocations", "byJob", key).some(isReplacement)
  );
}
