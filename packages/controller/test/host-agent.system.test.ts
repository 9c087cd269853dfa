import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";
import { LeaderLoops } from "@steppe/leader";
import { openAccess } from "@steppe/pipeline";
import { systemClock } from "@steppe/shared";

import { ControllerApi } from "../src/controller-api.js";
import { ContainerRunner, HostAgent, ProcessRunner, type Runner } from "../src/host-agent/index.js";
import { groupsIn } from "../src/host-agent/process-groups.js";
import { DEFAULT_SETTINGS } from "../src/settings.js";
import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { findEngine, IMAGE } from "../../drivers/test/docker/engine-socket.js";
import { until } from "../../../test/support/until.js";
import { unlessMissing } from "../../../test/support/prerequisite.js";

const found = await findEngine();

/** A controller that listens, with the leader's loops, and agents that are stopped at the end. */
class Fleet {
  readonly server = new TestServer(systemClock);
  readonly directory = mkdtempSync(join(tmpdir(), "steppe-host-agent-"));
  readonly lines: string[] = [];
  readonly api: ControllerApi;
  readonly #agents: { agent: HostAgent; end: Promise<string> }[] = [];
  readonly #loops = new LeaderLoops(this.server.context);

  constructor() {
    const unused = () => Promise.reject(new Error("not in this test"));
    this.api = new ControllerApi({
      ...{ context: this.server.context, access: openAccess, callLeader: unused, forwardToRegion: unused },
      settings: { ...DEFAULT_SETTINGS, heartbeatMs: 200, missedHeartbeats: 50 },
      ...{ host: "127.0.0.1", port: 0 },
    });
  }

  get url(): string {
    return `http://127.0.0.1:${this.api.address?.port}`;
  }

  async start(): Promise<void> {
    await this.api.start();
    this.#loops.add(this.api.loops);
    this.#loops.start();
  }

  startAgent(runner: Runner, controllers = [this.url]): { agent: HostAgent; end: Promise<string> } {
    const directory = join(this.directory, "identity");
    const log = (line: string): void => void this.lines.push(line);
    const agent = new HostAgent({ controllers, directory, runner, clock: systemClock, log });
    const running = { agent, end: agent.run() };
    this.#agents.push(running);
    return running;
  }

  async post<T>(path: string, body: object = {}): Promise<T> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(this.url + path, { method: "POST", headers, body: JSON.stringify(body) });
    if (response.status >= 300) throw new Error(await response.text());
    return (await response.json()) as T;
  }

  async addEngine(build: object, engine: object = {}): Promise<string> {
    const { engineID } = await this.post<{ engineID: string }>("/engine/create", engine);
    await this.post(`/engine/${engineID}/build/create`, { softVCPULimit: 10, ...build });
    return engineID;
  }

  statuses(engineID: string): string[] {
    return this.server.state.byIndex("allocations", "byJob", `default\0${engineID}`).map((alloc) => alloc.ClientStatus);
  }

  async stop(): Promise<void> {
    for (const { agent, end } of this.#agents) {
      agent.stop();
      await end;
    }
    this.#loops.stop();
    await this.api.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

const fleets: Fleet[] = [];
async function makeFleet(): Promise<Fleet> {
  const fleet = new Fleet();
  fleets.push(fleet);
  await fleet.start();
  return fleet;
}

afterEach(async () => {
  for (const fleet of fleets.splice(0)) await fleet.stop();
});

const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
};

describe("an agent with processes", () => {
  const shell = (script: string) => ({
    dockerImage: "none",
    containerConfig: { command: "/bin/sh", args: ["-c", script] },
  });

  test("registers, runs what it is told to, and keeps its identity", async () => {
    const fleet = await makeFleet();
    const runner = new ProcessRunner(join(fleet.directory, "launches"));
    const { agent, end } = fleet.startAgent(runner);
    const engineID = await fleet.addEngine(shell('echo "$LAUNCH_ID $CONTROLLER_URL"; echo pid $$; exec sleep 1000'));
    await until(() => fleet.statuses(engineID).includes("running"), "the process to run");
    const [running] = await until(async () => {
      const list = await runner.list();
      return /pid \d+/.test(list[0]?.logTail ?? "") && list;
    }, "its output");
    expect(running?.logTail).toContain(`${running?.launchID} ${fleet.url}`);
    const pid = Number(/pid (\d+)/.exec(running?.logTail ?? "")?.[1]);
    expect(isAlive(pid)).toBe(true);
    const id = agent.hostID;
    agent.stop();
    expect(await end).toBe("stopped");
    await until(() => !isAlive(pid), "the process to end with its agent");
    const second = fleet.startAgent(new ProcessRunner(join(fleet.directory, "launches")), [
      "http://127.0.0.1:1",
      fleet.url,
    ]);
    await until(() => second.agent.hostID !== "" && fleet.lines.length > 2, "the second agent to register");
    expect(second.agent.hostID).toBe(id);
    await until(() => fleet.statuses(engineID).includes("running"), "a replacement");
  });

  test("a launch that fails is told, and a deleted engine's process is ended", async () => {
    const fleet = await makeFleet();
    const runner = new ProcessRunner(join(fleet.directory, "launches"));
    fleet.startAgent(runner);
    const broken = await fleet.addEngine({ dockerImage: "none", containerConfig: { command: "/nowhere/at/all" } });
    const failed = await until(
      () =>
        fleet.server.state
          .byIndex("allocations", "byJob", `default\0${broken}`)
          .find((alloc) => alloc.ClientStatus === "failed"),
      "the failure",
    );
    expect(failed.ClientDescription).toContain("The process could not be started");
    await fleet.post(`/engine/${broken}/delete`);
    const engineID = await fleet.addEngine(shell("exec sleep 1000"));
    await until(() => fleet.statuses(engineID).includes("running"), "the process to run");
    await fleet.post(`/engine/${engineID}/delete`);
    await until(async () => (await runner.list()).length === 0, "the process to end");
  });

  test("one launch runs once, however soon it ends, and its exit code and last words are told", async () => {
    const fleet = await makeFleet();
    const runner = new ProcessRunner(join(fleet.directory, "launches"));
    fleet.startAgent(runner);
    const file = join(fleet.directory, "runs");
    const engineID = await fleet.addEngine(
      { ...shell(`echo "$LAUNCH_ID" >> ${file}; echo first; echo boom >&2; exit 3`), softVCPULimit: 10 },
      { instances: 4 },
    );
    const allocations = () => fleet.server.state.byIndex("allocations", "byJob", `default\0${engineID}`);
    const failed = await until(() => {
      const over = allocations().filter(({ ClientStatus }) => ClientStatus === "failed");
      return over.length >= 4 && over;
    }, "the launches to end");
    expect(new Set(failed.map((alloc) => alloc.ClientDescription))).toEqual(
      new Set(["It ended with exit code 3: boom"]),
    );
    await fleet.post(`/engine/${engineID}/delete`);
    await until(() => readdirSync(join(fleet.directory, "launches")).length === 0, "nothing to be left of them");
    const runs = readFileSync(file, "utf8").trim().split("\n");
    expect(runs).toHaveLength(new Set(runs).size);
  });

  test("what a killed agent has left behind is ended; what another one runs is left alone", async () => {
    const directory = mkdtempSync(join(tmpdir(), "steppe-launches-"));
    // An agent that is no more: its process has another parent by now.
    const env = { ...process.env, STEPPE_HOST_AGENT: `${process.pid}:${directory}` };
    const killed = spawnSync("sh", ["-c", "setsid sleep 1000 >/dev/null 2>&1 & echo $!"], { env });
    const pid = Number(killed.stdout.toString());
    expect(await groupsIn(directory)).toEqual([{ id: pid, agentID: undefined }]);
    const runner = new ProcessRunner(directory);
    await runner.check();
    await until(async () => (await groupsIn(directory)).length === 0, "the process to end");
    const launch = { launchId: "l-1", engineId: "e", containerConfig: { command: "sleep", args: ["1000"] } };
    await runner.launch(launch as never, {});
    // The kernel shows no environment for a process that is still in `execve`.
    await until(async () => (await groupsIn(directory)).length === 1, "the process's environment");
    await expect(new ProcessRunner(directory).check()).rejects.toThrow(`process ${process.pid}`);
    expect(await runner.list()).toMatchObject([{ launchID: "l-1" }]);
    await runner.close();
    rmSync(directory, { recursive: true });
  });

  test("a host that was silent for too long is one again when it is back", async () => {
    const fleet = await makeFleet();
    const runner = new ProcessRunner(join(fleet.directory, "launches"));
    const { agent } = fleet.startAgent(runner);
    const engineID = await fleet.addEngine(shell("exec sleep 1000"));
    await until(() => fleet.statuses(engineID).includes("running"), "the process to run");
    const silent = { nodeID: agent.hostID, status: "down", message: "Host reports missed" } as const;
    fleet.server.apply("nodeStatusUpdate", { ...silent, evaluations: [], nowMs: systemClock.nowMs() });
    await until(() => fleet.server.state.get("nodes", agent.hostID)?.Status === "ready", "the host to be back");
    await until(() => fleet.statuses(engineID).includes("running"), "its work to go on");
  });

  test("a host that is told to terminate ends what it runs, and itself", async () => {
    const fleet = await makeFleet();
    const runner = new ProcessRunner(join(fleet.directory, "launches"));
    const { agent, end } = fleet.startAgent(runner);
    const engineID = await fleet.addEngine(shell("exec sleep 1000"));
    await until(() => fleet.statuses(engineID).includes("running"), "the process to run");
    await fleet.post(`/host/${agent.hostID}/terminate`, { reason: "user" });
    expect(await end).toBe("terminated");
    expect(await runner.list()).toEqual([]);
  });
});

describe("an agent with containers", () => {
  const launch = {
    ...{ buildId: "", containerType: "engine", engineId: "e", name: "n", runtime: "", runtimeTTL: 0 },
    ...{ containerConfig: { args: ["sleep", "1000"] }, dockerImage: "busybox", env: [], launchId: "l-1" },
    ...{ softMinMemory: 1024, softMinvCPU: 256 },
  };

  test("pulls what is missing, starts one container of a launch, and keeps what has ended until it is terminated", async () => {
    const seen: string[] = [];
    let [pulled, taken] = [false, false];
    const engine = http.createServer((request, response) => {
      const [path = ""] = (request.url ?? "").split("?");
      seen.push(`${request.method} ${path}`);
      const answer = (status: number, body: unknown) => response.writeHead(status).end(JSON.stringify(body));
      if (path === "/containers/create" && taken) return answer(409, { message: "the name is in use" });
      if (path === "/containers/create") return answer(pulled ? 201 : 404, { Id: "c1", message: "no such image" });
      if (path === "/images/create") return answer(200, { status: (pulled = true) && "pulled" });
      if (path === "/containers/json") {
        const Labels = { "steppe.launch": "l-1", "steppe.engine": "e" };
        return answer(200, [
          { Id: "c1", Labels, State: "running" },
          { Id: "c0", Labels: { ...Labels, "steppe.launch": "l-0" }, State: "exited" },
          { Id: "c2", Labels, State: "created" },
        ]);
      }
      if (path.endsWith("/json")) return answer(200, { State: { Status: "exited", ExitCode: 137, OOMKilled: true } });
      if (!path.endsWith("/logs")) return response.writeHead(204).end();
      const frame = Buffer.from([1, 0, 0, 0, 0, 0, 0, 3]);
      return response.end(Buffer.concat([frame, Buffer.from("abc")]));
    });
    const directory = mkdtempSync(join(tmpdir(), "steppe-engine-"));
    const socket = join(directory, "engine.sock");
    await new Promise<void>((resolve) => engine.listen(socket, resolve));
    const runner = new ContainerRunner(socket);
    await runner.check();
    await runner.launch(launch, { A: "b" });
    expect(seen).toEqual([
      "GET /_ping",
      "GET /version",
      "POST /containers/create",
      "POST /images/create",
      "POST /containers/create",
      "POST /containers/steppe-l-1/start",
    ]);
    const common = { engineID: "e", memoryUsed: 0, logTail: "abc" };
    expect(await runner.list()).toEqual([
      { id: "c1", launchID: "l-1", ...common },
      { id: "c0", launchID: "l-0", ...common, end: { succeeded: false, how: "exit code 137, out of memory" } },
    ]);
    expect(seen.filter((line) => line.startsWith("DELETE"))).toEqual([]);
    await runner.terminate("c1");
    expect(seen.slice(-2)).toEqual(["POST /containers/c1/stop", "DELETE /containers/c1"]);
    taken = true;
    await runner.launch(launch, {});
    // Its container has ended: to start it would be to run the launch twice.
    expect(seen.slice(-2)).toEqual(["POST /containers/create", "GET /containers/steppe-l-1/json"]);
    await new Promise((resolve) => engine.close(resolve));
    rmSync(directory, { recursive: true });
  });

  test("says where it looked for an engine", async () => {
    await expect(new ContainerRunner("/nowhere.sock").check()).rejects.toThrow("/nowhere.sock");
  });

  const socket = "missing" in found ? "" : found.endpoint.replace(/^unix:\/\//, "");
  const real = unlessMissing("missing" in found ? found.missing : undefined).test;
  real("a real engine starts one container of a launch, however often it is told to, and ends it", async () => {
    const runner = new ContainerRunner(socket);
    await runner.check();
    const wanted = {
      ...{ ...launch, launchId: randomUUID(), dockerImage: IMAGE },
      containerConfig: { entrypoint: ["sh", "-c"], command: "trap 'exit 0' TERM; echo up; sleep 600 & wait" },
    };
    const own = async () => (await runner.list()).filter(({ launchID }) => launchID === wanted.launchId);
    try {
      // Docker says 409 of a name that is in use, Podman 500; and both ask at a time.
      await Promise.all([runner.launch(wanted, {}), runner.launch(wanted, {})]);
      await runner.launch(wanted, {});
      const running = await until(async () => {
        const containers = await own();
        return containers[0]?.logTail.includes("up") === true && containers;
      }, "the container's first words");
      expect(running).toHaveLength(1);
    } finally {
      for (const { id } of await own()) await runner.terminate(id);
    }
    expect(await own()).toEqual([]);
    await runner.terminate("it-never-was");
    const broken = { ...wanted, containerConfig: { command: "/nowhere/at/all" } };
    await expect(runner.launch(broken, {})).rejects.toThrow("/nowhere/at/all");
    // What could not be started is not left behind: the name is free.
    await runner.launch(wanted, {});
    for (const { id } of await own()) await runner.terminate(id);
    expect(await own()).toEqual([]);
  });
});
