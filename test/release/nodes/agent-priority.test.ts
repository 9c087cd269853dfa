import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { CHECKOUT, IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const DRIVERS = ["raw_exec", "exec", "docker"];
const PROCESSES_MAX = 1000;
const MEMORY_MAX_MB = 1024;

const task = (driver: string, script: string, config = "", name = driver): string => `task "${name}" {
  driver      = "${driver}"
  kill_signal = "SIGKILL"
  resources { memory = 200 }
  config {
    ${driver === "docker" ? `image = "${IMAGE}"\n${config}` : ""}
    command = "/bin/busybox"
    args    = ["sh", "-c", ${JSON.stringify(script)}]
  }
}`;

const job = (name: string, type: string, tasks: readonly string[]): string => `job "${name}" {
  type = "${type}"
  constraint {
    attribute = "\${node.unique.name}"
    value     = "server-3"
  }
  group "g" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    ${tasks.join("\n")}
  }
}`;

unlessMissing(missingForMachines).describe("an agent beside tasks that take all they can", () => {
  let cluster: ProductionCluster;
  let machine: Machine;
  let agent: string;

  const agentPid = async (): Promise<string> => (await machine.type("systemctl show -P MainPID steppe")).trim();
  /** A file of a cgroup, in either version. The root is the machine's own cgroup on the host. */
  const cgroupFile = (controller: string, file: string): string =>
    `$(ls -d /sys/fs/cgroup/${controller} 2>/dev/null || echo /sys/fs/cgroup)/${file}`;

  async function stopJob(name: string): Promise<void> {
    await cluster.desk.type(`steppe job stop -detach ${name}`);
    await until(async () => {
      const allocations = await cluster.request<{ ClientStatus: string }[]>(`/v1/job/${name}/allocations`);
      return allocations.every(({ ClientStatus }) => ClientStatus === "complete");
    }, `the end of ${name}`);
    expect(await agentPid()).toBe(agent);
  }

  beforeAll(async () => {
    const configuration = 'plugin "raw_exec" {\n  config { enabled = true }\n}\n';
    cluster = await ProductionCluster.start({ setup: "commands", configuration });
    machine = cluster.machine("server-3");
    machine.limit({ processes: PROCESSES_MAX, memoryMB: MEMORY_MAX_MB });
    agent = await agentPid();
  });

  afterAll(() => cluster?.destroy());

  test("the scheduler does not give out what the agent needs", async () => {
    const [{ ReservedResources }] = await cluster.request<{ ReservedResources: object }[]>("/v1/nodes?resources=true");
    expect(ReservedResources).toMatchObject({ Memory: { MemoryMB: 384 } });
  });

  test("an upgrade moves the agent out of system.slice while a task keeps running", async () => {
    await machine.type(`sed -i /^Slice=/d /lib/systemd/system/steppe.service
      systemctl stop steppe; systemctl daemon-reload; systemctl start steppe`);
    await cluster.runJob(job("old", "service", [task("raw_exec", "exec sleep 998")]));
    const findTask = (): Promise<string> => machine.type("pgrep -f '^sleep 998' || true");
    const pid = await until(findTask, "the task");
    const cgroupsOfAgent = async (): Promise<string> => machine.type(`cat /proc/${await agentPid()}/cgroup`);
    expect(await cgroupsOfAgent()).toContain("system.slice");
    await cluster.install(machine, CHECKOUT);
    expect(await cgroupsOfAgent()).not.toContain("system.slice");
    expect(await findTask()).toBe(pid);
    agent = await agentPid();
    await stopJob("old");
  });

  test("a process of the agent gets more processor time than all busy tasks together", async () => {
    const spin = "for i in 1 2 3 4; do (while :; do :; done) & done; wait # spin";
    await cluster.runJob(
      job(
        "busy",
        "service",
        DRIVERS.map((driver) => task(driver, spin)),
      ),
    );
    const list = "pgrep -r R -f '^/bin/busybox sh -c for.*# spin$' || true";
    const pids = await until(async () => {
      const found = (await machine.type(list)).trim().split("\n");
      return found.length === 12 && found;
    }, "busy tasks");
    const scores = await machine.type(`cat ${pids.map((pid) => `/proc/${pid}/oom_score_adj`).join(" ")}`);
    expect(scores).toBe("0\n".repeat(12));
    // systemd can apply this only on a host that has CAP_SYS_RESOURCE.
    expect(await machine.type("systemctl show -P OOMScoreAdjust steppe")).toBe("-500\n");
    // All share one core, so that the host's other work changes only the sum of their times.
    const ticks = await machine.type(`core=$(taskset -cp $$ | grep -o '[0-9]*$')
      for pid in ${pids.join(" ")}; do taskset -cp $core $pid >/dev/null; done
      used() { for pid; do cat /proc/$pid/stat; done | awk '{ sum += $14 + $15 } END { print sum }'; }
      taskset -c $core sh -c 'while :; do :; done' & own=$!
      echo $own >${cgroupFile("cpu", "steppe.service/cgroup.procs")}
      tasks=$(used ${pids.join(" ")}); before=$(used $own)
      until [ $(($(used $own) - before)) -ge 100 ]; do sleep 0.2; done
      echo $(($(used ${pids.join(" ")}) - tasks)); kill $own`);
    expect(Number(ticks)).toBeLessThan(100);
    await stopJob("busy");
  });

  test("tasks that fork without end leave processes for the agent", async () => {
    const fork = `all=$(seq ${PROCESSES_MAX}); busybox mkfifo go; read _ <go; for i in $all; do sleep 999 & done`;
    // All tasks start before the first one forks. The subshell exits when it cannot fork, and its children stay.
    const script = `cd "$NOMAD_TASK_DIR"; (${fork}) 2>/dev/null; : >full; exec sleep 999`;
    const drivers = [...DRIVERS, "docker", "docker"];
    const tasks = drivers.map((driver, at) => task(driver, script, "", `t${at}`));
    await cluster.runJob(job("forks", "service", tasks));
    const files = "/var/lib/steppe/alloc/*/*/local";
    const haveAll = async (name: string): Promise<boolean> =>
      Number(await machine.type(`ls ${files}/${name} 2>/dev/null | wc -l`)) === drivers.length;
    await until(() => haveAll("go"), "the tasks to start");
    await machine.type(`for pipe in ${files}/go; do echo >$pipe; done`);
    await until(() => haveAll("full"), "the tasks to reach their limits");
    const used = Number(await machine.type(`cat ${cgroupFile("pids", "pids.current")}`));
    expect(used).toBeGreaterThan(PROCESSES_MAX / 2);
    expect(used).toBeLessThan(PROCESSES_MAX * 0.95);
    await cluster.restartAgent(machine);
    agent = await agentPid();
    await stopJob("forks");
  });

  test.each(["raw_exec", "docker"])(
    "a task of %s without a memory limit is killed before the agent",
    async (driver) => {
      const fill = `exec dd if=/dev/zero of=/dev/null bs=${MEMORY_MAX_MB}M count=1`;
      await cluster.runJob(job(driver, "batch", [task(driver, fill, "memory_hard_limit = -1")]));
      const events = async (): Promise<string> =>
        JSON.stringify(await cluster.request(`/v1/job/${driver}/allocations`));
      await until(async () => (await events()).includes('"ExitCode":137'), "the task to be killed");
      expect(await agentPid()).toBe(agent);
    },
  );
});
