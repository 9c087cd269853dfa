import { expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { LOG_VERSION } from "@steppe/state";
import { decode, MachineSchema } from "@steppe/structs";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { serverProblems } from "../../src/problems/machine-problems.js";
import { TestServer } from "../handlers/fixture.js";

/** `+a` joins a server, `-a` removes it, `>a` makes it a node, and `hour` lets one pass. */
function problemsAfter(steps: string): string[] {
  const clock = new ManualClock();
  const server = new TestServer(clock);
  server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: LOG_VERSION } });
  const set = (machine: object) => server.apply("machineSet", { machine: decode(MachineSchema, machine) });
  const join = (ID: string, Role: string) => set({ ID, Name: ID, Role, JoinTimeMs: clock.nowMs() });
  for (const [step, id] of steps.split(" ")) {
    if (step === "h") clock.advance(3_600_000);
    else if (step === "+") join(id, "server");
    else set({ ...server.state.get("machines", id), Removed: true, SuccessorID: step === ">" ? "node" : "" });
    if (step === ">") join("node", "node");
  }
  const peers = [...server.state.scan("machines")]
    .filter(({ Role, Removed }) => Role === "server" && !Removed)
    .map(({ ID }) => ({ id: ID, name: ID, voter: true, status: "alive" }));
  const members = { members: () => peers, conflict: () => undefined };
  const context = { ...server.context, raft: { configuration: () => peers }, members };
  return serverProblems(context, server.state, []).map(({ Summary }) => Summary);
}

test.each([
  ["a removal", "+a +b +c -c"],
  ["a setup that was left unfinished", "+a +b hour"],
  ["a change of role that nothing has followed", "+a +b +c >c hour"],
])("two servers are a problem after %s", (_name, steps) => {
  expect(problemsAfter(steps)).toEqual([expect.stringContaining("only two servers")]);
});

test.each([
  ["one server", "+a hour"],
  ["the first setup", "+a +b"],
  ["a planned replacement", "+a +b +c hour +d -a"],
  ["a third server after a removal", "+a +b +c -c +d hour"],
  ["the second replacement of an only server", "+a +b -a hour +c"],
  ["a change of role that has just been made", "+a +b +c hour >c"],
])("%s is no problem", (_name, steps) => {
  expect(problemsAfter(steps)).toEqual([]);
});
