import { describe, expect, test } from "@jest/globals";
import type { Job } from "@steppe/structs";

import { jobInput, TestServer, uuid } from "../fixture.js";

const register = (server: TestServer, fields = {}) =>
  server.ask("PUT", "/v1/jobs", { Job: jobInput("web", fields), Submission: { Source: "source", Format: "hcl2" } });
const stop = (server: TestServer) => server.ask("DELETE", "/v1/job/web");
const revert = (server: TestServer, JobVersion: number) =>
  server.ask("PUT", "/v1/job/web/revert", { JobID: "web", JobVersion });

async function history(server: TestServer): Promise<string[]> {
  const { Versions } = (await server.get("/v1/job/web/versions")).json as { Versions: Job[] };
  return Versions.map(({ Version, Stop }) => `${Version} ${Stop ? "stopped" : "running"}`).reverse();
}

describe("a stop is a version", () => {
  test("a revert to the version before it runs the job again, and a revert to the stop stops it", async () => {
    const server = new TestServer();
    await register(server);
    await stop(server);
    expect((await revert(server, 1)).text).toBe("can't revert to current version");
    await revert(server, 0);
    await revert(server, 1);
    expect(await history(server)).toEqual(["0 running", "1 stopped", "2 running", "3 stopped"]);
  });

  test("a revert to a stop that has returned to the approved version stops the job too", async () => {
    const server = new TestServer();
    const current = async () => (await server.get("/v1/job/web")).json as Job;
    await register(server);
    await server.addNode(uuid("1"));
    server.place(await current(), uuid("2"), uuid("1"));
    await register(server, { Priority: 60 });
    const ofJob = { Namespace: "default", JobID: "web", JobVersion: 1, JobCreateIndex: (await current()).CreateIndex };
    const deployment = { ...ofJob, ID: uuid("3"), Status: "paused", TaskGroups: { g: { DesiredTotal: 1 } } };
    const nothing = { allocsPlaced: [], allocsUpdated: [], deploymentUpdates: [], evaluations: [] };
    server.apply("planApply", { plans: [{ ...nothing, evalID: "", snapshotIndex: 0, deployment }] } as never);
    await stop(server);
    expect(await current()).toMatchObject({ Version: 2, Priority: 50 });
    await revert(server, 0);
    await revert(server, 2);
    expect((await history(server)).slice(2)).toEqual(["2 stopped", "3 running", "4 stopped"]);
  });

  test("it has the source, while the tag and stability stay with the version that ran", async () => {
    const server = new TestServer();
    await register(server);
    await server.ask("PUT", "/v1/job/web/stable", { JobID: "web", JobVersion: 0, Stable: true });
    await server.ask("PUT", "/v1/job/web/versions/good/tag", { Version: 0 });
    await stop(server);
    expect((await server.get("/v1/job/web/submission?version=1")).json).toMatchObject({ Source: "source" });
    expect((await server.get("/v1/job/web/versions")).json).toMatchObject({
      Versions: [
        { Stable: false, VersionTag: null },
        { Stable: true, VersionTag: { Name: "good" } },
      ],
    });
  });

  test("repeated stops do not displace the stable version", async () => {
    const server = new TestServer();
    await register(server);
    await server.ask("PUT", "/v1/job/web/stable", { JobID: "web", JobVersion: 0, Stable: true });
    for (let count = 0; count < 10; count++) await stop(server);
    await revert(server, 0);
    expect((await history(server)).at(-1)).toBe("11 running");
  });

  test("a job that is registered with Stop is stopped", async () => {
    const server = new TestServer();
    await register(server);
    await register(server, { Stop: true });
    await register(server, { Stop: true });
    expect(await history(server)).toEqual(["0 running", "1 stopped"]);
  });
});

describe("a version that was stopped before log version 4", () => {
  const payload = { namespace: "default", jobID: "web", purge: false, evaluation: null, submitTimeNs: 1 };
  const stopInPlace = (server: TestServer) => server.apply("jobDeregister", payload, 3);

  test("runs after a revert, also while it is the current one", async () => {
    const server = new TestServer();
    await register(server);
    stopInPlace(server);
    await revert(server, 0);
    stopInPlace(server);
    await register(server, { Priority: 60 });
    await revert(server, 1);
    expect(await history(server)).toEqual(["0 stopped", "1 stopped", "2 running", "3 running"]);
  });
});
