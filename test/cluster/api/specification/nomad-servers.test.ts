import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { get as getSecurely } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { Processes } from "../../../support/processes/processes.js";
import { until } from "../../../support/until.js";
import { startServers } from "../../../support/specification/cluster.js";

/**
 * What Nomad's documents say of several servers: which of them answers, how old that may be, and how another region is asked. Three servers and one of
 * the region `eu`, each a process. The tests go on from where the one before has left the servers.
 */
const SERVERS = ["global-1", "global-2", "global-3"] as const;
let servers: Processes;
let leader: string;
let followers: string[];

beforeAll(async () => {
  servers = await startServers();
  leader = await servers.waitForLeader("global");
  followers = SERVERS.filter((name) => name !== leader);
});
afterAll(() => servers.dispose());

const get = (name: string, path: string) => servers.request(name, `/v1${path}`);
const putNamespace = async (name: string, Name: string, query = "") => {
  const { status } = await servers.request(name, `/v1/namespace/${Name}${query}`, { method: "PUT", body: { Name } });
  expect(status).toBe(200);
};
const namesOf = (text: string): string[] => (JSON.parse(text) as { Name: string }[]).map(({ Name }) => Name);
const header = (answer: { headers: Headers }, name: string) => answer.headers.get(`x-nomad-${name}`);

describe("consistency modes", () => {
  test("1.3 · Consistency Modes (l. 1765), 0.1 (l. 63): what was written at one server is read at every other", async () => {
    for (const [at, writer] of SERVERS.entries()) {
      await putNamespace(writer, `n${at}`);
      for (const reader of SERVERS) expect(namesOf((await get(reader, "/namespaces")).text)).toContain(`n${at}`);
    }
  });

  test("1.3 · Filter Utilization (l. 650): such a read, and its filter, is the leader's, whoever is asked", async () => {
    for (const name of SERVERS) {
      const answer = await get(name, `/jobs?filter=${encodeURIComponent("ID == x")}`);
      expect([answer.status, header(answer, "lastcontact")]).toEqual([200, "0"]);
    }
  });

  test("1.3 · Consistency Modes (l. 1785), 0.1 (l. 69): with ?stale any server answers, and is soon where the leader is", async () => {
    await putNamespace(leader, "soon");
    for (const name of SERVERS)
      await until(
        async () => namesOf((await get(name, "/namespaces?stale")).text).includes("soon"),
        `${name} to know it`,
      );
  });

  test("1.3 · Consistency Modes (l. 1810), 0.1 (l. 77): X-Nomad-LastContact says how long ago a server heard from the leader, in ms", async () => {
    const contacts = async () =>
      Promise.all(followers.map(async (name) => Number(header(await get(name, "/jobs?stale"), "lastcontact"))));
    await until(
      async () => (await contacts()).every((ms) => ms > 0 && ms < 60_000),
      "followers that heard a while ago",
    );
    expect(header(await get(leader, "/jobs?stale"), "lastcontact")).toBe("0");
  });

  test("1.3 · Consistency Modes (l. 1816), 0.1 (l. 79): X-Nomad-KnownLeader says whether there is one", async () => {
    for (const name of SERVERS) expect(header(await get(name, "/jobs?stale"), "knownleader")).toBe("true");
  });
});

describe("other regions", () => {
  test("1.3 · Cross-Region Requests (l. 1832), 0.1 (l. 84): a request is about the region of the server that is asked", async () => {
    await putNamespace("eu-1", "only-eu");
    expect(namesOf((await get("eu-1", "/namespaces")).text)).toContain("only-eu");
    expect(namesOf((await get(leader, "/namespaces")).text)).not.toContain("only-eu");
  });

  test("1.3 · Cross-Region Requests (l. 1838), 0.1 (l. 85): with ?region= it is answered by a server of that one", async () => {
    await until(
      async () => (await get(leader, "/regions")).text === '["eu","global"]',
      "the regions to know each other",
    );
    expect(namesOf((await get(leader, "/namespaces?region=eu")).text)).toContain("only-eu");
    await putNamespace(leader, "from-global", "?region=eu");
    expect(namesOf((await get("eu-1", "/namespaces")).text)).toContain("from-global");
  });
});

describe("without a leader", () => {
  let left: string;
  beforeAll(async () => {
    left = followers[0] as string;
    await Promise.all(SERVERS.filter((name) => name !== left).map((name) => servers.kill(name, "SIGKILL")));
  });

  test("1.3 · Consistency Modes (l. 1797), 0.1 (l. 73): ?stale is answered, and says that no leader is known", async () => {
    const answer = await until(async () => {
      const stale = await get(left, "/namespaces?stale");
      return header(stale, "knownleader") === "false" && stale;
    }, "the server to miss its leader");
    expect(answer.status).toBe(200);
    expect(namesOf(answer.text)).toContain("soon");
    expect(Number(header(answer, "lastcontact"))).toBeGreaterThan(0);
  });

  test("1.3 · HTTP Response Codes (l. 1983): other requests are 5xx: to repeat them does not help", async () => {
    const answers = [
      await get(left, "/namespaces"),
      await servers.request(left, "/v1/namespace/x", { method: "PUT", body: { Name: "x" } }),
    ];
    for (const { status, text } of answers)
      expect([status, text]).toEqual([500, expect.stringContaining("No cluster leader")]);
  });
});

describe("encrypted", () => {
  const steppe = fileURLToPath(new URL("../../../../packages/cli/bin/steppe.js", import.meta.url));
  let directory: string;
  let encrypted: Processes;
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "steppe-certificates-"));
    for (const args of [
      ["ca", "create"],
      ["cert", "create", "-server"],
    ])
      execFileSync(process.execPath, [steppe, "tls", ...args], { cwd: directory });
    const file = (name: string) => join(directory, name);
    const tls = {
      ...{ http: true, ca_file: file("nomad-agent-ca.pem"), verify_https_client: false },
      ...{ cert_file: file("global-server-nomad.pem"), key_file: file("global-server-nomad-key.pem") },
    };
    encrypted = await Processes.layOut([{ name: "one", region: "global", role: "server", config: { tls } }]);
    encrypted.startAll();
  });
  afterAll(async () => {
    await encrypted.dispose();
    rmSync(directory, { recursive: true });
  });

  test("1.3 · Authentication (l. 209): clients speak to it by HTTPS, and are told so if they don't", async () => {
    const ca = readFileSync(join(directory, "nomad-agent-ca.pem"));
    const status = () =>
      new Promise((resolve, reject) => {
        const url = `https://${encrypted.agent("one").http}/v1/jobs`;
        getSecurely(url, { ca, agent: false }, (answer) => resolve(answer.resume().statusCode)).on("error", reject);
      });
    await until(async () => (await status()) === 200, "an answer by HTTPS");
    const plain = await encrypted.request("one", "/v1/jobs");
    expect([plain.status, plain.text]).toEqual([400, "Client sent an HTTP request to an HTTPS server.\n"]);
  });
});
