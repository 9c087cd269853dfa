import { execFileSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, afterEach, beforeAll, expect, test } from "@jest/globals";

import { Engine } from "../../../packages/drivers/src/engine/engine.js";
import { Engines, missingForEngines } from "../../support/containers/engines.js";
import { buildGuest, missingForGuests } from "../../support/machines/guest.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";

const sample = (name: string) =>
  JSON.parse(readFileSync(new URL(`../../../cluster/jobs/${name}.json`, import.meta.url), "utf8")).Job;

const BRIDGE = "steppe-g";
const PAUSE_IMAGE = "localhost/pause:1";
const RESTART_AT_ONCE = { Attempts: 5, Delay: 100e6, Interval: 3_600e9, Mode: "fail" };

unlessMissing(missingForEngines || missingForGuests).describe("drivers on a node", () => {
  const engines = new Engines();
  const images = mkdtempSync(join(tmpdir(), "steppe-images-"));
  const disks = createServer((_request, response) => response.end(Buffer.alloc(2 ** 20)));
  let cluster: Processes;

  beforeAll(async () => {
    await engines.start();
    await new Promise<void>((resolve) => disks.listen(0, "127.0.0.1", resolve));
    chmodSync(images, 0o755);
    buildGuest(images, 22);
    const socket = ["other", "default"].map((name) => ({ name, socket_path: engines.endpoint("podman") }));
    const plugin = {
      docker: { config: { endpoint: engines.endpoint("docker"), infra_image: PAUSE_IMAGE } },
      "nomad-driver-podman": { config: { socket } },
      qemu: { config: { image_paths: [images] } },
    };
    const client = { bridge_network_name: BRIDGE, bridge_network_subnet: "10.215.1.0/24" };
    cluster = await Processes.layOut(
      [
        { name: "s", region: "global", role: "server" },
        { name: "n", region: "global", role: "client", config: { plugin } },
      ],
      { client, server: { heartbeat_grace: "1h" } },
    );
    cluster.startAll();
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("s", 1);
  });

  async function stopJobs(): Promise<void> {
    for (const { ID } of await cluster.json("s", "/v1/jobs"))
      await cluster.json("s", `/v1/job/${ID}`, { method: "DELETE" });
    const hasEnded = ({ ClientStatus }) => ["complete", "failed"].includes(ClientStatus);
    await until(async () => (await cluster.json("s", "/v1/allocations")).every(hasEnded), "the end of all tasks");
  }
  afterEach(stopJobs);

  afterAll(async () => {
    await until(
      () => !execFileSync("ip", ["-o", "link"], { encoding: "utf8" }).includes(`master ${BRIDGE} `),
      "no ports",
    );
    await cluster.dispose();
    await engines.stop();
    disks.closeAllConnections();
    disks.close();
    execFileSync("sh", ["-c", `ip link delete ${BRIDGE} 2>/dev/null; true`]);
    for (const directory of [images, `/var/run/cni/${BRIDGE}`]) rmSync(directory, { recursive: true, force: true });
  });

  const allocation = (id: string) => cluster.json("s", `/v1/allocation/${id}`);
  const output = async (id: string, task: string, type = "stdout"): Promise<string> =>
    (await cluster.request("n", `/v1/client/fs/logs/${id}?task=${task}&type=${type}&plain=true&origin=start`)).text;
  const runs = (id: string, task: string, restarts: number) =>
    until(async () => {
      const state = (await allocation(id)).TaskStates?.[task];
      if (state?.Failed) throw new Error(`${JSON.stringify(state.Events)} ${await output(id, task, "stderr")}`);
      return state?.State === "running" && state.Restarts >= restarts && state;
    }, `${task} to run after ${restarts} restarts`);

  async function run(Job): Promise<{ id: string; get: (path: string) => Promise<string> }> {
    Job.TaskGroups[0].RestartPolicy = RESTART_AT_ONCE;
    for (const task of Job.TaskGroups[0].Tasks) task.RestartPolicy = RESTART_AT_ONCE;
    await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
    const { ID: id } = await until(async () => (await cluster.json("s", `/v1/job/${Job.ID}/allocations`))[0], "a node");
    const [{ HostIP, Value }] = (await allocation(id)).AllocatedResources.Shared.Ports;
    const get = (path: string) =>
      until(async () => await (await fetch(`http://${HostIP}:${Value}${path}`)).text(), "a response");
    return { id, get };
  }

  async function restartAgent(id: string): Promise<void> {
    await cluster.kill("n", "SIGKILL");
    cluster.start("n");
    const statistics = `/v1/client/allocation/${id}/stats`;
    await until(async () => Object.keys((await cluster.json("n", statistics)).Tasks).length > 0, "the tasks' recovery");
  }

  /** The sample, with the image that the test's registry has. */
  function pod(id: string, driver = "podman") {
    const job = { ...sample("pod"), ID: id };
    for (const task of job.TaskGroups[0].Tasks) {
      task.Driver = driver;
      Object.assign(task.Config, { image: engines.image, auth: [engines.credentials] });
    }
    return job;
  }

  function podInBridge(id: string, driver: string) {
    const job = pod(id, driver);
    job.TaskGroups[0].Networks[0].Mode = "bridge";
    delete job.TaskGroups[0].Tasks[1].Config.network_mode;
    // Nomad adds these to the jobs that it stores.
    job.TaskGroups[0].Constraints = ["bridge", "firewall", "host-local", "loopback", "portmap"].map((plugin) => ({
      LTarget: `\${attr.plugins.cni.version.${plugin}}`,
      Operand: "semver",
      RTarget: ">= 0.4.0",
    }));
    return job;
  }

  const visits = async (id: string): Promise<number> => (await output(id, "visitor")).split("hello from").length - 1;
  async function visitorReachesServer(id: string): Promise<void> {
    const before = await visits(id);
    await until(async () => (await visits(id)) > before, "a visit");
  }

  test("podman: the sample outlives its agent, and its second task follows a restart of the first", async () => {
    const { id, get } = await run(pod("pod"));
    await runs(id, "visitor", 0);
    expect(await get("/")).toBe("hello from a pod\n");
    await restartAgent(id);
    await visitorReachesServer(id);
    expect((await runs(id, "web", 0)).Restarts).toBe(0);

    await cluster.json("n", `/v1/client/allocation/${id}/restart`, { method: "PUT", body: { TaskName: "web" } });
    await runs(id, "web", 1);
    await runs(id, "visitor", 1);
    await visitorReachesServer(id);

    await stopJobs();
    const filters = encodeURIComponent(JSON.stringify({ label: [`com.hashicorp.nomad.alloc_id=${id}`] }));
    const list = () =>
      new Engine(engines.endpoint("podman")).json({ path: `/containers/json?all=1&filters=${filters}` });
    await until(async () => (await list()).length === 0, "the removal of both containers");
  });

  test("podman: a job as Nomad returns it joins a bridge network, without a pause container", async () => {
    const job = podInBridge("bridged", "podman");
    job.TaskGroups[0].Tasks[1].Config.socket = "other";
    const { id, get } = await run(job);
    await runs(id, "visitor", 0);
    expect(await get("/")).toBe("hello from a pod\n");
    await visitorReachesServer(id);
  });

  test("exec and podman: the dns block counts in the host's network too", async () => {
    const job = pod("resolving");
    const [group] = job.TaskGroups;
    group.Networks[0].DNS = { Servers: ["192.0.2.53"], Searches: ["${NOMAD_JOB_ID}.example"] };
    const show = { command: "cat", args: ["/etc/resolv.conf"] };
    const Config = { ...show, image: engines.image, auth: [engines.credentials], network_mode: "host" };
    group.Tasks = [
      { Name: "exec", Driver: "exec", Config: show },
      { Name: "podman", Driver: "podman", Config },
    ];
    const { id } = await run({ ...job, Type: "batch" });
    await until(async () => ["complete", "failed"].includes((await allocation(id)).ClientStatus), "both tasks");
    for (const task of ["exec", "podman"]) {
      const lines = (await output(id, task)).split("\n").filter((line) => /^(nameserver|search) /.test(line));
      expect(lines.sort()).toEqual(["nameserver 192.0.2.53", "search resolving.example"]);
    }
  });

  test("docker: a group recovers from the loss of its pause container", async () => {
    const docker = new Engine(engines.endpoint("docker"));
    const auth = Buffer.from(JSON.stringify(engines.credentials)).toString("base64");
    const pull = { method: "POST", path: `/images/create?fromImage=${engines.image}` };
    await (await docker.stream({ ...pull, headers: { "X-Registry-Auth": auth } })).toArray();
    const body = { Image: engines.image, Cmd: ["sleep", "infinity"] };
    const { Id: model } = await docker.json({ method: "POST", path: "/containers/create", body });
    await docker.json({ method: "POST", path: `/commit?container=${model}&repo=localhost/pause&tag=1`, body: {} });
    const job = podInBridge("paused", "docker");
    // Debian's Docker has its init in a package of its own.
    for (const task of job.TaskGroups[0].Tasks) Object.assign(task, { KillSignal: "SIGKILL" }).Config.init = false;

    const { id, get } = await run(job);
    await runs(id, "visitor", 0);
    for (const name of [`nomad_init_${id}`, `web-${id}`])
      await docker.json({ method: "DELETE", path: `/containers/${name}?force=1` });
    await runs(id, "web", 1);
    const { Events } = await runs(id, "visitor", 1);
    expect(JSON.stringify(Events)).toContain("The group's network was lost");
    expect(await get("/")).toBe("hello from a pod\n");
    await visitorReachesServer(id);
  });

  test("qemu: the sample serves its port, outlives its agent, and shuts down by its power button", async () => {
    const job = sample("virtual-machine");
    const [task] = job.TaskGroups[0].Tasks;
    job.TaskGroups[0].Networks[0].Mode = "bridge";
    task.Artifacts[0].GetterSource = `http://127.0.0.1:${(disks.address() as AddressInfo).port}/disk.img`;
    task.Config.args = [
      "-kernel",
      `${images}/vmlinuz`,
      "-initrd",
      `${images}/initrd`,
      "-append",
      "console=ttyS0 quiet",
    ];
    const { id, get } = await run(job);
    await until(async () => {
      await runs(id, "guest", 0);
      return (await output(id, "guest")).includes("guest is up");
    }, "the guest to boot");
    const guestMB = Number(/MemTotal: *(\d+)/.exec(await get("/meminfo"))?.[1]) / 1024;
    expect(guestMB).toBeGreaterThan(200);
    expect(guestMB).toBeLessThan(384 - 64);

    await restartAgent(id);
    const usage = await cluster.json("n", `/v1/client/allocation/${id}/stats`);
    const [pid] = Object.keys(usage.Tasks.guest.Pids);
    expect(readFileSync(`/proc/${pid}/status`, "utf8")).toMatch(/^Uid:\t65534\t/m);
    expect(readFileSync(`/proc/${pid}/cgroup`, "utf8")).toContain(`/steppe/${id}.guest\n`);
    expect(await get("/meminfo")).toContain("MemTotal");

    await stopJobs();
    expect(await output(id, "guest")).toContain("guest is down");
    expect((await allocation(id)).TaskStates.guest).toMatchObject({ Restarts: 0, Failed: false });
  });
});
