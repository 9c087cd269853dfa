import { expect, test } from "@jest/globals";
import { LOG_VERSIONS_KEY } from "@steppe/peers";

import { allocation, job, plan, uuid } from "../../../../state/test/fixtures.js";
import { TestServer } from "../fixture.js";

test.each([
  [7, [3]],
  [8, [2, 1]],
])("with log version %i, three jobs of 500 allocations are recounted in entries of %j", async (version, expected) => {
  const server = new TestServer();
  server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self: version } });
  for (const JobID of ["a", "b", "c"]) {
    server.apply("jobRegister", { job: job({ ID: JobID }), evaluation: null });
    const allocsPlaced = Array.from({ length: 500 }, (_, number) => allocation({ ID: uuid(number, JobID), JobID }));
    server.apply("planApply", plan({ allocsPlaced }));
  }
  const recounted: number[] = [];
  server.state.subscribe((changes) => recounted.push(changes.length));
  expect((await server.ask("PUT", "/v1/system/reconcile/summaries")).status).toBe(200);
  expect(recounted).toEqual(expected);
});
