import { expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";
import { jobKey } from "@steppe/state";

import { jobInput, TestServer } from "../fixture.js";

/** Each step takes a whole time slice on this server's clock. `between` runs between two slices, and is not sliced. */
function slicedServer(between: (slice: number) => unknown = () => undefined) {
  let [slices, monotonicMs, stepMs] = [0, 0, 5];
  const unsliced = async (work: () => unknown): Promise<void> => {
    stepMs = 0;
    await work();
    stepMs = 5;
  };
  const clock: Clock = {
    ...systemClock,
    monotonicMs: () => (monotonicMs += stepMs),
    immediate: (resume) => void unsliced(() => between(++slices)).then(resume),
  };
  return { server: new TestServer(clock), slices: () => slices };
}

function jobWith(groups: number, group: object = {}, job: object = {}) {
  const Tasks = [{ Name: "t", Driver: "mock_driver" }];
  const TaskGroups = Array.from({ length: groups }, (_, at) => ({ Name: `g${at}`, Tasks, ...group }));
  return { Job: jobInput("big", { TaskGroups, ...job }) };
}

async function countSlices(body: object): Promise<number> {
  const { server, slices } = slicedServer();
  expect((await server.ask("PUT", "/v1/jobs", body)).status).toBe(200);
  return slices();
}

/** Registers `body` once for each point at which that yields, and runs `interfere` at that point. */
async function atEachSlice(body: object, interfere: (server: TestServer) => Promise<unknown>) {
  const outcomes = [];
  const count = await countSlices(body);
  expect(count).toBeGreaterThan(5);
  for (let at = 1; at <= count; at++) {
    let other: unknown;
    const { server } = slicedServer(async (slice) => slice === at && (other = await interfere(server)));
    const response = await server.ask("PUT", "/v1/jobs", body);
    outcomes.push({ response, other, job: server.state.get("jobs", jobKey("default", "big")) });
  }
  return outcomes;
}

test.each(["/v1/jobs", "/v1/job/big/plan", "/v1/validate/job"])("%s checks each group in steps", async (path) => {
  const slicesFor = async (groups: number): Promise<number> => {
    const { server, slices } = slicedServer();
    // A parameterized job is not scheduled, so a plan adds only the step that serializes a group.
    const body = jobWith(groups, {}, { Type: "batch", ParameterizedJob: {} });
    expect((await server.ask("PUT", path, body)).status).toBe(200);
    return slices();
  };
  expect((await slicesFor(40)) - (await slicesFor(20))).toBeGreaterThanOrEqual(20 * 5);
});

test("a scaling policy keeps the ID that another registration has given it between two slices", async () => {
  const body = jobWith(2, { Scaling: { Max: 3 } });
  const outcomes = await atEachSlice(body, async (server) => {
    await server.ask("PUT", "/v1/jobs", jobWith(2, { Scaling: { Max: 2 } }));
    return server.state.get("jobs", jobKey("default", "big"))!.TaskGroups[0].Scaling!.ID;
  });
  for (const { other, job } of outcomes) expect(job!.TaskGroups[0].Scaling).toMatchObject({ ID: other, Max: 3 });
});

test("a job gets the default pool that its namespace has got between two slices", async () => {
  const outcomes = await atEachSlice(jobWith(2), async (server) => {
    await server.ask("PUT", "/v1/node/pools", { Name: "new" });
    await server.ask("PUT", "/v1/namespace/default", { Name: "default", NodePoolConfiguration: { Default: "new" } });
  });
  for (const { job } of outcomes) expect(job!.NodePool).toBe("new");
});

test("a job is refused if registrations are disabled between two slices", async () => {
  const outcomes = await atEachSlice(jobWith(2), (server) =>
    server.ask("PUT", "/v1/operator/scheduler/configuration", { RejectJobRegistration: true }),
  );
  for (const { response, job } of outcomes) expect([response.status, job]).toEqual([403, undefined]);
});

test("a job is refused if another namespace reserves its service's name between two slices", async () => {
  const outcomes = await atEachSlice(jobWith(2, { Services: [{ Name: "shop", Provider: "consul" }] }), (server) =>
    server.ask("PUT", "/v1/namespace/other", { Name: "other", Capabilities: { ServiceNames: ["shop"] } }),
  );
  for (const { response, job } of outcomes) {
    expect(response.text).toContain('belongs to namespace "other"');
    expect(job).toBeUndefined();
  }
});
