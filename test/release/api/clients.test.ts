import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withHostNetwork } from "../../support/downloads.js";

const directory = mkdtempSync(join(tmpdir(), "steppe-clients-"));
const tour = join(directory, "tour");
const python = join(directory, "python", "bin", "python");

const here = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Runs a program; its last line of complaint where it fails. */
function fault(program: string, words: readonly string[], cwd = directory): string | undefined {
  const { error, status, stderr } = spawnSync(...withHostNetwork(program, words), {
    cwd,
    encoding: "utf8",
    timeout: 500_000,
  });
  if (error !== undefined) return error.message;
  return status === 0 ? undefined : (stderr.trim().split("\n").at(-1) ?? `${program} failed`);
}

const withoutPython =
  fault("python3", ["-m", "venv", "python"]) ??
  fault(python, ["-m", "pip", "install", "-q", "-r", here("../../support/clients/python/requirements.txt")]);

/** An agent, and where its APIs are. */
type Placed = ReturnType<Processes["agent"]>;

/** Clients that nobody here wrote: how each is had, and how it makes its tour of an agent without ACLs (a) and of one with them (b). */
const CLIENTS = [
  {
    name: "the official Go client",
    missing: fault("go", ["build", "-o", tour, "."], here("../../support/clients/go")),
    run: (a: Placed, b: Placed) => [tour, `http://${a.http}`, `http://${b.http}`],
  },
  {
    name: "python-nomad",
    missing: withoutPython,
    run: (a: Placed, b: Placed) => [
      python,
      here("../../support/clients/python/tour.py"),
      portOf(a.http),
      portOf(b.http),
    ],
  },
  {
    name: "py-consul",
    missing: withoutPython,
    run: (a: Placed, b: Placed) => [
      python,
      here("../../support/clients/python/consul_tour.py"),
      portOf(a.consul),
      portOf(b.consul),
    ],
  },
];

const portOf = (address: string): string => new URL(`http://${address}`).port;

/** An agent that is a whole cluster: a server, and a client where there is work to do. */
function agent(config: object): Promise<Processes> {
  return Processes.layOut([{ name: "one", region: "global", role: "server", config }]);
}

afterAll(() => rmSync(directory, { recursive: true, force: true }));

describe.each(CLIENTS)("$name", ({ missing, run }) => {
  const clusters: Processes[] = [];

  beforeAll(async () => {
    if (missing !== undefined) return;
    const options = { "driver.raw_exec.enable": "true" };
    clusters.push(
      await agent({ enable_debug: true, client: { enabled: true, options } }),
      await agent({ acl: { enabled: true } }),
    );
    for (const cluster of clusters) {
      cluster.startAll();
      await cluster.waitForLeader("global");
    }
    await until(async () => {
      const nodes = await clusters[0]?.json<{ Status: string }[]>("one", "/v1/nodes");
      return nodes?.some(({ Status }) => Status === "ready");
    }, "a ready node");
  });

  afterAll(async () => {
    await Promise.all(clusters.map((cluster) => cluster.dispose()));
  });

  unlessMissing(missing).test("makes its tour, unmodified", async () => {
    const [program = "", ...words] = run(...(clusters.map((cluster) => cluster.agent("one")) as [Placed, Placed]));
    const { stdout } = await promisify(execFile)(program, words, { timeout: 500_000 }).catch((error: unknown) => ({
      stdout: `${(error as { stdout: string }).stdout}${(error as { stderr: string }).stderr}`,
    }));
    expect(stdout.trim()).toBe("ok");
  });
});
