import { expect, test } from "@jest/globals";

import { followRevert } from "../../src/release/revert.js";
import { Situation } from "../../src/release/situation.js";
import { clusterWith, wantedOf, web } from "./projects.js";

/** The notes of one look at the version that has taken the place of a failed one. */
function notesOfRevert(change: (main) => void) {
  const observed = clusterWith([[web()], [web("web", 2)], [web()]], { isStable: false });
  const main = observed.jobs.get("shop")!;
  change(main);
  const memory = { watchedMs: 0, own: { failure: { code: 1, reason: "web keeps crashing" } } };
  const situation = new Situation(wantedOf([web("web", 2)]), observed, memory, {});
  expect(followRevert(situation, main.versions[1], () => ({ kind: "end" }))).toEqual({ kind: "wait" });
  return situation.notes;
}

test("a revert names the container engine that a copy waits for", () => {
  const TaskStates = { web: { State: "pending", Events: [{ Type: "Waiting For Engine" }] } };
  const notes = notesOfRevert(({ allocations }) =>
    Object.assign(allocations[0], { ClientStatus: "pending", NodeName: "server-2", TaskStates }),
  );
  expect(notes.map(({ text }) => text).join("\n")).toMatch(/^web: The container engine .*not respond on server-2/m);
});

test("a revert shows why a service finds no node", () => {
  const evaluation = { Status: "blocked", FailedTGAllocs: { web: { ConstraintFiltered: { "missing drivers": 1 } } } };
  const notes = notesOfRevert((main) => Object.assign(main, { allocations: [], evaluations: [evaluation] }));
  expect(notes).toContainEqual({ kind: "obstacles", evaluation, groups: ["web"] });
});
