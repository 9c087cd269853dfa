import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { CHECKOUT, IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { withoutReleased } from "../../support/processes/released.js";
import { notYet, until } from "../../support/until.js";

const SERVE = "echo -n task >/tmp/index.html; exec httpd -f -p 8000 -h /tmp";
const ADDRESS = "10.0.0.3";

/** A container on server-3. In mode `host`, Docker maps its ports. */
const job = (name: string, mode: string, ports: readonly number[], version = 1): string => `job "${name}" {
  meta { version = "${version}" }
  constraint {
    attribute = "\${node.unique.name}"
    value     = "server-3"
  }
  update {
    min_healthy_time  = "1s"
    progress_deadline = "0"
  }
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    network {
      mode = "${mode}"
      ${ports.map((port) => `port "p${port}" {\n static = ${port}\n to = 8000\n}`).join("\n")}
    }
    task "t" {
      driver       = "docker"
      kill_timeout = "2s"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "${SERVE}"]
        ports = ${JSON.stringify(mode === "host" ? ports.map((port) => `p${port}`) : [])}
      }
    }
  }
}`;

unlessMissing(missingForMachines ?? withoutReleased).describe("the ports of a machine that was upgraded", () => {
  let cluster: ProductionCluster;
  let machine: Machine;
  let containers: string;

  const call = (port: number): Promise<string> => cluster.desk.type(`curl -sS -m 5 ${ADDRESS}:${port}`).catch(notYet);
  const waitForTask = (port: number) => until(async () => (await call(port)) === "task", `the task on port ${port}`);
  const listContainers = (): Promise<string> => machine.type("docker ps --quiet --no-trunc | sort");
  const tryToListen = (port: number): Promise<string> =>
    machine.type(`timeout 1 busybox httpd -f -p 0.0.0.0:${port} 2>&1 || true`);
  const run = (text: string, file = "job.hcl"): Promise<string> =>
    cluster.desk.type(`cat >${file}; steppe job run ${file} 2>&1 || echo "exit $?"`, text);
  async function startProgram(address: string, port: number): Promise<void> {
    await machine.type(`mkdir -p /srv/www; echo -n program >/srv/www/index.html
      systemd-run --quiet busybox httpd -f -p ${address}:${port} -h /srv/www`);
    await until(() => machine.type(`ss -Hltn sport = ${port}`), `a program on port ${port}`);
  }
  async function eventsOf(name: string): Promise<string> {
    return JSON.stringify(await cluster.request(`/v1/job/${name}/allocations`));
  }

  beforeAll(async () => {
    cluster = await ProductionCluster.start({ release: "4a4472b5", setup: "commands" });
    machine = cluster.machine("server-3");
    await startProgram("0.0.0.0", 2200);
    await cluster.runJob(job("shadow", "bridge", [2200]));
    await waitForTask(2200);
    await cluster.runJob(job("api", "bridge", [4646, 8080]));
    await waitForTask(4646);
    containers = await listContainers();
    for (const server of [...cluster.servers].reverse()) {
      await cluster.install(server, CHECKOUT);
      await cluster.waitUntilHealthy();
    }
  });

  afterAll(() => cluster?.destroy());

  test("the agent gets its API back, and the running tasks keep all their other ports", async () => {
    await until(() => cluster.request("/v1/agent/health", { via: machine }), "the agent's API");
    await until(async () => (await eventsOf("api")).includes("Port 4646 is no longer published"), "an event");
    await until(async () => (await eventsOf("shadow")).includes("Port 2200 takes the traffic"), "a warning");
    expect([await call(8080), await call(2200)]).toEqual(["task", "task"]);
    expect(await listContainers()).toBe(containers);
    expect(await tryToListen(8080)).toContain("Address already in use");
  });

  test("the scheduler does not give out the agent's ports", async () => {
    const [{ ReservedResources }] = await cluster.request<{ ReservedResources: object }[]>("/v1/nodes?resources=true");
    expect(ReservedResources).toMatchObject({ Networks: { ReservedHostPorts: "4646,4647,4648,4649,8500,8600" } });
    expect(await run(job("raft", "bridge", [4647]))).toMatch(/p4647=4647 \(reserved by the node\)[^]*exit 2\n$/);
  });

  test("a Compose file cannot take the port of a program", async () => {
    await startProgram("0.0.0.0", 22);
    const file = `name: git\nservices:\n  git:\n    image: ${IMAGE}\n    command: sh -c "${SERVE}"\n    ports: ["22:8000"]\n`;
    for (const other of cluster.servers.slice(0, 2)) await other.type("systemd-run --quiet busybox httpd -f -p 22");
    const output = await run(file, "compose.yaml");
    expect(output).toMatch(/port 22 is already in use on this node[^]*exit 1\n$/);
    expect(await call(22)).toBe("program");
    await cluster.desk.type("steppe job stop -detach git");
  });

  test.each([
    ["bridge", 2201],
    ["cluster", 2202],
    ["host", 2203],
  ])("a job in mode %s cannot take a port that Docker has published", async (mode, port) => {
    await machine.type(`docker run -d -p ${port}:80 ${IMAGE} sh -c 'echo -n docker >/index.html; exec httpd -f'`);
    const output = await run(job(mode, mode, [port]));
    expect(output).toMatch(new RegExp(`cannot start on server-3: .*${port}[^]*exit 1\\n$`));
    expect(await call(port)).toBe("docker");
  });

  test.each([
    ["a deployment", "bridge", "service", "max_parallel = 1"],
    ["no deployment", "bridge", "service", "max_parallel = 0"],
    ["a system job", "bridge", "system", "max_parallel = 1"],
    ["ports that Docker maps", "host", "service", "max_parallel = 0"],
  ])("with %s, job run fails at once for the port of a program", async (_, mode, type, update) => {
    const text = job("refused", mode, [22])
      .replace("meta {", `type = "${type}"\n  meta {`)
      .replace('progress_deadline = "0"', `progress_deadline = "1h"\n    ${update}`)
      .replace(/restart {[^]*?unlimited = false\s+}/, "");
    expect(await run(text)).toMatch(/cannot start on server-3: .*\b22\b[^]*refused a port.*\nexit 1\n$/);
    await cluster.desk.type("steppe job stop -detach -purge refused");
  });

  test("a published port stays held through a new version and a restart of the agent, until the job stops", async () => {
    for (const version of [1, 2]) expect(await run(job("held", "cluster", [2300], version))).not.toMatch(/exit \d/);
    expect(await tryToListen(2300)).toContain("Address already in use");
    await cluster.restartAgent(machine);
    await until(() => machine.type("ss -Hltn sport = 2300"), "the new agent to hold the port");
    expect(await tryToListen(2300)).toContain("Address already in use");
    expect(await call(2300)).toBe("task");
    expect(await eventsOf("held")).not.toMatch(/in use|takes the traffic/);
    await cluster.desk.type("steppe job stop -detach held");
    await until(async () => !(await machine.type("ss -Hltun sport = 2300")), "the port to be free");
  });

  test("a resolver on 127.0.0.53 keeps its address beside a published port 53", async () => {
    await startProgram("127.0.0.53", 53);
    expect(await run(job("dns", "bridge", [53]))).not.toMatch(/exit \d/);
    expect(await cluster.desk.type(`curl -sS ${ADDRESS}:53 203.0.113.3:53 '[2001:db8::3]:53'`)).toBe("tasktasktask");
    expect(await machine.type("curl -sS 127.0.0.53:53 127.0.0.1:53")).toBe("programtask");
  });

  test("with the setting of new machines, a dynamic port is closed on the public addresses", async () => {
    await machine.type("cat >/etc/steppe.d/ports.hcl", "client { bind_dynamic_ports = true }");
    await cluster.restartAgent(machine);
    for (const mode of ["bridge", "cluster"]) {
      expect(await run(job(`dynamic-${mode}`, mode, [0]))).not.toMatch(/exit \d/);
      const [{ ID }] = await cluster.request(`/v1/job/dynamic-${mode}/allocations`);
      const [{ Value }] = (await cluster.request(`/v1/allocation/${ID}`)).AllocatedResources.Shared.Ports;
      await waitForTask(Value);
      expect(await cluster.desk.type(`curl -s -m 5 203.0.113.3:${Value} '[2001:db8::3]:${Value}' || true`)).toBe("");
    }
  });
});
