import { existsSync } from "node:fs";
import { mkdir, readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { Engines, missingForEngines } from "../../../../test/support/containers/engines.js";
import { DockerDriver } from "../../src/docker/docker-driver.js";
import { Engine } from "../../src/engine/engine.js";
import type { TaskConfig } from "../../src/contract/driver.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories } from "../fixtures.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";

/** Fields of a task, what shows their effect in a container, and what that is. */
const EFFECTS: readonly (readonly [config: object, command: string, shown: string])[] = [
  [{ hostname: "box" }, "hostname", "box"],
  [{ work_dir: "/tmp" }, "pwd", "/tmp"],
  [{ extra_hosts: ["db:10.0.0.9"] }, "grep -o '^10.0.0.9.*db' /etc/hosts | tr '\\t' ' '", "10.0.0.9 db"],
  [{ group_add: ["4242"] }, "id -G | tr ' ' '\\n' | grep 4242", "4242"],
  [{ cap_drop: ["all"], cap_add: ["chown"] }, "grep -o 'CapEff.*' /proc/self/status | tail -c 2", "1"],
  [{ security_opt: ["no-new-privileges"] }, "grep -c 'NoNewPrivs.*1' /proc/self/status", "1"],
  [{ readonly_rootfs: true }, "touch /bin/x 2>/dev/null || echo refused", "refused"],
  [{ devices: [{ host_path: "/dev/zero", container_path: "/dev/nil" }] }, "head -c 3 /dev/nil | wc -c", "3"],
  [{ sysctl: [{ "kernel.msgmax": "9999" }] }, "cat /proc/sys/kernel/msgmax", "9999"],
  [{ shm_size: 2 ** 20 }, "df /dev/shm | grep -o ' 1024 ' | head -n 1 | tr -d ' '", "1024"],
  // podman raises what is not given as far as it goes, which not every machine allows.
  [{ ulimit: [{ nofile: "100:200", nproc: "900" }] }, "echo $(ulimit -Sn) $(ulimit -Hn)", "100 200"],
  [{ cpuset_cpus: "0" }, "grep -o 'Cpus_allowed_list.*' /proc/self/status | tail -c 2", "0"],
  [{ oom_score_adj: 500 }, "cat /proc/self/oom_score_adj", "500"],
  [{ tmpfs: ["/secrets:uid=0,exec"] }, "cp /bin/busybox /secrets/echo; /secrets/echo runs", "runs"],
  [{ init: true }, "grep -c init /proc/1/comm", "1"],
  [{ interactive: true }, "readlink /proc/1/fd/0 | grep -c pipe", "1"],
];

const MOUNTS: typeof EFFECTS = [
  [
    { type: "tmpfs", target: "/t", tmpfs_options: [{ size: 2 ** 20, mode: 0o700 }] },
    "df /t | grep -o ' 1024 ' | head -n 1 | tr -d ' '",
    "1024",
  ],
  [
    { type: "bind", target: "/b", source: "local", readonly: true },
    "touch /b/x 2>/dev/null || echo refused",
    "refused",
  ],
  [{ target: "/bin2", source: "NAME-empty", volume_options: [{ no_copy: true }] }, "ls /bin2 | wc -l", "0"],
  [
    {
      target: "/disk",
      source: "NAME-memory",
      volume_options: [{ driver_config: [{ options: [{ type: "tmpfs", device: "tmpfs", o: "nodev" }] }] }],
    },
    "grep -o '/disk tmpfs' /proc/mounts",
    "/disk tmpfs",
  ],
];

unlessMissing(missingForEngines).describe("what a task's fields do", () => {
  const engines = new Engines();
  const name = `steppe-${random.uuid()}`;
  beforeAll(() => engines.start());
  afterAll(async () => {
    for (const volume of [`${name}-empty`, `${name}-memory`, `${name}-plain`])
      await new Engine(engines.endpoint("podman")).json({ method: "DELETE", path: `/volumes/${volume}?force=1` });
    await engines.stop();
    await removeTemporaryDirectories();
  });

  const driverOf = (engine: "docker" | "podman"): DockerDriver =>
    new DockerDriver({
      enabled: true,
      endpoints: [engines.endpoint(engine)],
      rules: { privileged: true, volumes: true, capabilities: ["all"] },
      authFile: "",
      pullTimeoutMs: 60_000,
      infraImage: "",
      infraPullTimeoutMs: 60_000,
      owner: name,
      clock: systemClock,
      logger: quietLogger,
    });
  const taskOf = async (config: object): Promise<TaskConfig> => {
    const common = { image: engines.image, auth: [engines.credentials], network_mode: "none" };
    return await preparedTask({ allocationId: random.uuid(), config: { ...common, ...config } });
  };

  test.each(["docker", "podman"] as const)("%s", async (engine) => {
    const effects = [...EFFECTS, ...MOUNTS];
    const script = effects.map(([, command]) => `echo "$(${command})"`).join("\n");
    const mount = MOUNTS.map(([fields]) => JSON.parse(JSON.stringify(fields).replace("NAME", name)) as object);
    const config = Object.assign({}, ...EFFECTS.map(([fields]) => fields), { mount }) as object;
    const task = await taskOf({ ...config, command: "/bin/busybox", args: ["sh", "-c", script] });
    const handle = await driverOf(engine).start(task);
    expect(await handle.wait()).toMatchObject({ exitCode: 0 });
    await handle.dispose?.();
    const output = await readFile(task.logs?.stdoutPath ?? "", "utf8");
    expect(output.trim().split("\n")).toEqual(effects.map(([, , shown]) => shown));
  });

  test.each(["docker", "podman"] as const)("%s: limits, and the image's files in a new volume", async (engine) => {
    const script = "ls /bin/busybox; stat -c %a /bin /fresh";
    const config = { command: "/bin/sh", args: ["-c", script], cpus: 0.5, memory_hard_limit: -1 };
    const task = await taskOf({ ...config, copy_to_volumes: ["/bin", "/fresh"] });
    const mounts = ["/bin", "/fresh"].map((taskPath) => {
      return { hostPath: join(task.taskDirectory, taskPath), taskPath, readOnly: false, isCreated: true };
    });
    for (const { hostPath } of mounts) await mkdir(hostPath, { mode: 0o700 });
    // An agent was killed in the middle of the copy.
    await symlink("busybox", join(mounts[0].hostPath, "ls"));
    await mkdir(`${mounts[0].hostPath}.copy/files/bin`, { recursive: true });
    await writeFile(`${mounts[0].hostPath}.copy/files/bin/busybox`, "a part");
    const handle = await driverOf(engine).start({ ...task, mounts });
    expect(await handle.wait()).toMatchObject({ exitCode: 0 });
    const path = `/containers/${task.taskName}-${task.allocationId}/json`;
    expect(await new Engine(engines.endpoint(engine)).json({ path })).toMatchObject({
      HostConfig: { CpuQuota: 50_000, Memory: 0 },
    });
    await handle.dispose?.();
    expect(await readFile(task.logs?.stdoutPath ?? "", "utf8")).toBe("/bin/busybox\n755\n755\n");
    expect(existsSync(`${mounts[0].hostPath}.copy`)).toBe(false);
  });

  test("docker: a task with a GPU gets NVIDIA's runtime, and cannot choose another", async () => {
    const gpus = { ids: ["GPU-a"], deviceFiles: [] };
    const task = { ...(await taskOf({ command: "true" })), gpus };
    const handle = await driverOf("docker").start(task);
    await handle.wait();
    const path = `/containers/${task.taskName}-${task.allocationId}/json`;
    expect(await new Engine(engines.endpoint("docker")).json({ path })).toMatchObject({
      HostConfig: { Runtime: "nvidia" },
    });
    await handle.dispose?.();
    const other = { ...(await taskOf({ runtime: "runc" })), gpus };
    await expect(driverOf("docker").start(other)).rejects.toThrow("in a task with a GPU");
  });

  test.each(["docker", "podman"] as const)(
    "%s: a volume of another kind is not taken for the wanted one",
    async (engine) => {
      const source = `${name}-plain`;
      const body = { Name: source };
      await new Engine(engines.endpoint(engine)).json({ method: "POST", path: "/volumes/create", body });
      const options = [{ driver_config: [{ options: [{ type: "tmpfs", device: "tmpfs" }] }] }];
      const task = await taskOf({ mount: [{ target: "/disk", source, volume_options: options }] });
      await expect(driverOf(engine).start(task)).rejects.toThrow(`the node has a volume ${source} of another driver`);
    },
  );
});
