import { expect, test } from "@jest/globals";

import { makeJob } from "../../../scheduler/test/fixtures.js";
import { makePropose } from "../../src/raft/propose.js";

/** A region in which the server "old" is of release 06cd51e. */
const propose = makePropose(
  { propose: () => Promise.resolve({ index: 1, result: "applied" }), configuration: () => [] },
  { olderThan: (version) => (version > 2 ? "old" : undefined) },
  { index: 0, appliedIndex: 0 },
);

test.each([
  ["max_running", { type: "batch", job: { ParameterizedJob: { MaxRunning: 1 } } }],
  ["start_first", { group: { Migrate: { StartFirst: true } } }],
  ["resource", { task: { Resources: { Custom: [{ Name: "licence" }] } } }],
  ["pre_stop", { task: { PreStop: { Command: "true" } } }],
  ["rolling_restart", { task: { Templates: [{ EmbeddedTmpl: "a", DestPath: "a", ChangeMode: "rolling" }] } }],
  ["port_count", { group: { Networks: [{ DynamicPorts: [{ Label: "a", Count: 2 }] }] } }],
])("a job with %s is refused while a server would ignore it", async (name, options) => {
  await expect(propose("jobRegister", { job: makeJob(options), evaluation: null })).rejects.toThrow(
    `server old cannot do this yet (${name}): upgrade all servers`,
  );
});

test("so is a rebalance, but not a job without these features", async () => {
  const allocs = { id: { MoveTo: "node" } };
  await expect(propose("allocDesiredTransition", { allocs, evaluations: [] })).rejects.toThrow("(rebalance)");
  expect((await propose("jobRegister", { job: makeJob(), evaluation: null })).result).toBe("applied");
});
