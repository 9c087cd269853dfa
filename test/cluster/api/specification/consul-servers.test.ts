import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import type { Processes } from "../../../support/processes/processes.js";
import { until } from "../../../support/until.js";
import { type Answer, ask, startServers } from "../../../support/specification/cluster.js";

/** What the page of Consul's API says of several servers: how true an answer is, and what is answered when some have failed. */
let servers: Processes;
let leader: string;
let followers: string[];

const GLOBAL = ["global-1", "global-2", "global-3"];
/** `must-revalidate` counts with `cached` only. */
const at = (name: string, request: Parameters<typeof ask>[1], body?: unknown): Promise<Answer> =>
  ask(`http://${servers.agent(name).consul}`, request, { body, headers: { "Cache-Control": "must-revalidate" } });
const header = async (name: string, path: string, wanted: string) =>
  (await at(name, `GET /v1${path}` as "GET /")).headers.get(wanted);

beforeAll(async () => {
  servers = await startServers();
  leader = await servers.waitForLeader("global");
  followers = GLOBAL.filter((name) => name !== leader);
});
afterAll(() => servers.dispose());

describe("while all servers live", () => {
  test.each(["/v1/kv/x?raw", "/v1/kv/x?raw&consistent"])(
    "Consistency Modes (l. 251, 271): what was written at one server is read at every other at once: %s",
    async (path) => {
      for (let round = 0; round < 5; round++)
        for (const writer of GLOBAL) {
          await at(writer, "PUT /v1/kv/x", `${writer} ${round}`);
          const read = await Promise.all(GLOBAL.map((name) => at(name, `GET ${path as "/"}`)));
          expect(read.map(({ text }) => text)).toEqual(Array(3).fill(`${writer} ${round}`));
        }
    },
  );

  test("Consistency Modes (l. 288): with `stale` any server answers from what it has, which soon is the same", async () => {
    await at(leader, "PUT /v1/kv/soon", "x");
    for (const name of followers) {
      await until(async () => (await at(name, "GET /v1/kv/soon?stale&raw")).text === "x", "the key to be there");
      expect(await header(name, "/kv/soon?stale", "x-consul-effective-consistency")).toBe("stale");
    }
  });

  test("Consistency Modes (l. 311): `stale` and `consistent` together are an error", async () => {
    expect((await at(leader, "GET /v1/kv/x?stale&consistent")).status).toBe(400);
  });

  test("Consistency Modes (l. 330): a header tells how many milliseconds ago the leader was heard of", async () => {
    expect(await header(leader, "/kv/x", "x-consul-lastcontact")).toBe("0");
    for (const name of followers)
      expect(await header(name, "/kv/x?stale", "x-consul-lastcontact")).toMatch(/^\d{1,4}$/);
  });

  test("Consistency Modes (l. 333): another, that there is one", async () => {
    for (const name of GLOBAL) expect(await header(name, "/kv/x?stale", "x-consul-knownleader")).toBe("true");
  });
});

test("PUT /v1/agent/leave: the agent says goodbye, and ends", async () => {
  expect((await at("eu-1", "PUT /v1/agent/leave")).status).toBe(200);
  expect(await servers.ended("eu-1")).toBe(0);
});

/** What needs a leader, by its place in the page. */
const NEEDING = [
  ["Consistency Modes (l. 251)", "GET /v1/kv/x"],
  ["Consistency Modes (l. 274)", "GET /v1/kv/x?consistent"],
  ["Simple Caching (l. 408), with must-revalidate", "GET /v1/query/x/execute?cached"],
] as const;

describe("when two of three have failed", () => {
  let left: string;
  let refusals: Answer[];

  beforeAll(async () => {
    left = followers[0] ?? "";
    await Promise.all(GLOBAL.filter((name) => name !== left).map((name) => servers.kill(name, "SIGKILL")));
    const known = () => header(left, "/kv/x?stale", "x-consul-knownleader");
    await until(async () => (await known()) === "false", "the loss to be noticed");
    // Each waits for a leader for some seconds.
    refusals = await Promise.all(NEEDING.map(([, request]) => at(left, request)));
  });

  test("Consistency Modes (l. 303): `stale` is answered without a leader", async () => {
    const { status, headers } = await at(left, "GET /v1/kv/x?stale");
    expect([status, headers.get("x-consul-knownleader")]).toEqual([200, "false"]);
    expect(Number(headers.get("x-consul-lastcontact"))).toBeGreaterThan(0);
  });

  test.each(NEEDING.map(([place, request], index) => [place, request, index] as const))(
    "%s: what needs a leader is 500: %s",
    (_place, _request, index) => expect(refusals[index]?.status).toBe(500),
  );
});
