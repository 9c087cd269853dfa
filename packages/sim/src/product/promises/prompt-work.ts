import type { ReadView } from "@steppe/state";
import { clientTerminal } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";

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
    const problems = hasRecentServerFault ? [] : [...leftovers(view)];
    this.#sinceMs = new Map(problems.map(({ text }) => [text, this.#sinceMs.get(text) ?? nowMs]));
    return problems.find(({ text }) => nowMs - (this.#sinceMs.get(text) ?? nowMs) >= PROMPT_MS);
  }
}

function* leftovers(view: ReadView): Generator<Problem> {
  for (const { ID, Name, Status } of view.scan("nodes"))
    if (Status === "disconnected" && view.byIndex("allocations", "byNode", ID).every(clientTerminal))
      yield { rule: "a dead node is given up", text: `${Name} is disconnected, although no allocation waits for it` };
  for (const alloc of view.scan("allocations")) {
    const { ID, NodeID, ClientStatus, DesiredStatus, JobID: job } = alloc;
    if (isLive(alloc) && !view.get("nodes", NodeID))
      yield { rule: "the work of a purged node is lost", text: `${describe(alloc)} is still ${ClientStatus}`, job };
    const isGivenUp = ClientStatus === "lost" && DesiredStatus !== "run";
    if (isGivenUp && view.byIndex("serviceRegistrations", "byAlloc", ID).length > 0)
      yield { rule: "the catalog is what serves", text: `${describe(alloc)} is lost, but still registered`, job };
  }
}
