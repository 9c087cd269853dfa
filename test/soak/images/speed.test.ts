// Brings one image from one Docker to another: through three servers, and through Debian's registry.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { missingRegistry, REGISTRY } from "../../support/images/real-registry.js";
import { freePorts } from "../../support/ports.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { Processes, steppe } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const SERVERS = ["s1", "s2", "s3"];

unlessMissing(missingForEngines || missingRegistry).describe("an image", () => {
  const [desk, node] = [new Engines(), new Engines()];
  let cluster: Processes;
  let registry: ReturnType<typeof spawn> | undefined;
  let address: string;

  async function shell(engines: Engines, script: string): Promise<string> {
    const env = {
      ...process.env,
      DOCKER_HOST: engines.endpoint("docker"),
      NOMAD_ADDR: `http://${cluster.agent("s1").http}`,
    };
    return (await promisify(execFile)("sh", ["-ec", script], { env, cwd: cluster.directory })).stdout.trim();
  }

  async function seconds(work: () => Promise<unknown>): Promise<number> {
    const startMs = performance.now();
    await work();
    return Math.round((performance.now() - startMs) / 100) / 10;
  }

  const peakMiB = (): number[] =>
    SERVERS.map(
      (name) => Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${cluster.pid(name)}/status`, "utf8"))![1]) >> 10,
    );
  const term = async () => Number((await cluster.json("s1", "/v1/agent/self")).stats.raft.term);

  /** One layer with a real program, repeated. gzip's window is too small to notice that. */
  async function measure(megabytes: number) {
    const name = `${address}/app:${megabytes}`;
    const copies = Math.ceil((megabytes * 1e6) / statSync(process.execPath).size);
    await shell(
      desk,
      `for n in $(seq ${copies}); do cat ${process.execPath}; done | head -c ${megabytes}MB >content
      tar -c content | docker import - ${name}; rm content; sync`,
    );
    const registryPush = await seconds(() => shell(desk, `docker push ${name}`));
    const registryPull = await seconds(() => shell(node, `docker pull ${name}`));
    await shell(node, `docker rmi ${name}; sync`);
    const termBefore = await term();
    const body = { JobID: "app", TaskGroup: "g", Image: "" };
    const push = await seconds(
      async () => (body.Image = await shell(desk, `${process.execPath} ${steppe} image push ${name}`)),
    );
    const load = await seconds(async () => {
      let status = "pulling";
      while (status === "pulling")
        status = (await cluster.json("s1", "/v1/images/pull", { method: "PUT", body })).Nodes[0].Status;
      expect(status).toBe("present");
    });
    const ratio = (push + load) / (registryPush + registryPull);
    const row = {
      megabytes,
      push,
      load,
      registryPush,
      registryPull,
      ratio,
      elections: (await term()) - termBefore,
      peakMiB: peakMiB(),
    };
    process.stderr.write(`${JSON.stringify(row)}\n`);
    return row;
  }

  beforeAll(async () => {
    for (const engines of [desk, node]) await engines.start();
    const plan = [...SERVERS, "node"].map((name) => ({
      name,
      region: "global",
      role: name === "node" ? "client" : "server",
    }));
    cluster = await Processes.layOut(plan);
    for (const { name } of plan) cluster.start(name, { env: { DOCKER_HOST: node.endpoint("docker") } });
    address = `127.0.0.1:${await freePorts()}`;
    const file = join(cluster.directory, "registry.yml");
    writeFileSync(
      file,
      `version: 0.1\nhttp: { addr: "${address}" }\nstorage: { filesystem: { rootdirectory: ${cluster.directory}/registry } }`,
    );
    registry = spawn(REGISTRY, ["serve", file], { stdio: "ignore" });
    await until(async () => (await fetch(`http://${address}/v2/`)).text(), "the registry");
    await cluster.waitForNodes("s1", 1);
    await until(async () => (await cluster.json("s1", "/v1/images")).AcceptsPushes);
  });

  afterAll(async () => {
    if (registry?.kill()) await once(registry, "close");
    await cluster?.dispose();
    for (const engines of [desk, node]) await engines.stop();
  });

  test("of 1 GB takes at most 1.5 times as long, causes no election, and needs no more memory than a small one", async () => {
    const [small, large] = [await measure(200), await measure(1000)];
    expect(large.ratio).toBeLessThanOrEqual(1.5);
    expect(small.elections + large.elections).toBe(0);
    expect(Math.max(...large.peakMiB) - Math.max(...small.peakMiB)).toBeLessThan(50);
  });
});
