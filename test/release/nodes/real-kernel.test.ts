import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import type { Allocation } from "@steppe/structs";

import { missingForGuests } from "../../support/machines/guest.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { VirtualMachine } from "../../support/machines/virtual-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { SEED } from "../../support/search.js";
import { until } from "../../support/until.js";

const MIB = 2 ** 20;
const DRIVERS = ["raw_exec", "exec", "docker"];
const CGROUPS = "/sys/fs/cgroup/steppe";

unlessMissing(missingForGuests ?? missingForMachines).describe("on Debian's own kernel", () => {
  let machine: VirtualMachine;

  async function request<T>(path: string, body?: object): Promise<T> {
    const data = body ? `--data-binary @- <<'END'\n${JSON.stringify(body)}\nEND` : "";
    const curl = `cd /var/lib/steppe/tls; curl -sS --fail-with-body --cacert ca.pem -H "X-Nomad-Token: $(cat token)"`;
    return JSON.parse(await machine.type(`${curl} https://10.0.0.1:4646/v1/${path} ${data}`)) as T;
  }

  function runJob(Name: string, Driver: string, script: string, fields = {}): Promise<unknown> {
    const Config = { command: "/bin/sh", args: ["-c", `exec >>$NOMAD_TASK_DIR/notes; ${script}`] };
    const image = Driver === "docker" && { image: "busybox:1" };
    const task = { Name, Driver, Config: { ...Config, ...image }, Resources: { CPU: 100, MemoryMB: 64 }, ...fields };
    const once = { RestartPolicy: { Attempts: 0, Mode: "fail" }, ReschedulePolicy: { Attempts: 0 } };
    return request("jobs", { Job: { ID: Name, Type: "batch", TaskGroups: [{ Name, ...once, Tasks: [task] }] } });
  }

  const allocationOf = async (job: string): Promise<Allocation> =>
    (await request<Allocation[]>(`job/${job}/allocations`))[0];

  /** Waits until the task has printed this many lines. */
  const notes = (task: string, count: number): Promise<string[]> =>
    until(async () => {
      const text = await machine.type(`sleep 1; cat /var/lib/steppe/alloc/*/${task}/local/notes 2>/dev/null || true`);
      const lines = text.split("\n").slice(0, -1);
      return lines.length >= count && lines;
    }, `${count} lines of ${task}`);

  beforeAll(async () => {
    machine = new VirtualMachine();
    await machine.build();
    await machine.powerOn();
    const configuration = {
      client: { artifact: { allowed_directories: ["/srv"] } },
      plugin: { raw_exec: { config: { enabled: true } } },
    };
    await machine.type(`echo '${JSON.stringify(configuration)}' >/etc/steppe.d/test.json
      systemctl start docker || { journalctl --unit=docker --output=cat --lines=20; exit 1; }
      docker import -c 'ENV PATH=/bin' /srv/busybox.tar busybox:1
      steppe cluster init`);
  });
  afterAll(() => machine?.destroy());

  test("the first raw_exec task of a boot has its weight, a limit on processes, and reports a kill for memory", async () => {
    await runJob(
      "hungry",
      "raw_exec",
      "mkfifo /run/go; echo started; cat /run/go; exec dd if=/dev/zero of=/dev/null bs=64M count=1",
    );
    await notes("hungry", 1);
    const read = `cd ${CGROUPS}/*.hungry.*; cat cpu.weight pids.max /proc/sys/kernel/threads-max`;
    const [weight, processes, all] = (await machine.type(read)).split("\n").map(Number);
    expect([weight, processes]).toEqual([4, Math.floor(all / 5)]);
    await machine.type(`cd ${CGROUPS}/*.hungry.*; echo 16M >memory.max; : >/run/go`);
    const exit = await until(async () => {
      const { TaskStates } = await allocationOf("hungry");
      return TaskStates?.["hungry"].Events.find(({ Type }) => Type === "Terminated");
    }, "the kill");
    expect(exit.DisplayMessage).toContain("OOM Killed");
  });

  test("memory that processes share counts once, and the memory below memory_max is protected", async () => {
    await request("operator/scheduler/configuration", { MemoryOversubscriptionEnabled: true });
    const script =
      "big=$(head -c 4M /dev/zero | tr '\\0' x); for n in $(seq 12); do (sleep 9999; :) & done; echo started; wait";
    await runJob("forks", "exec", script, { Resources: { CPU: 100, MemoryMB: 64, MemoryMaxMB: 128 } });
    await notes("forks", 1);
    const { ID } = await until(async () => {
      const found = await allocationOf("forks");
      return found.ClientStatus === "running" && found;
    }, "the task");
    type Stats = { ResourceUsage: { MemoryStats: { RSS: number; Usage: number } } };
    const { RSS, Usage } = (await request<Stats>(`client/allocation/${ID}/stats`)).ResourceUsage.MemoryStats;
    const read = `cd ${CGROUPS}; cat *.forks/memory.current memory.low`;
    const [current, low] = (await machine.type(read)).split("\n").map(Number);
    expect(RSS).toBeGreaterThan(4 * MIB);
    expect(RSS).toBeLessThanOrEqual(current);
    expect(Math.abs(Usage - current)).toBeLessThan(4 * MIB);
    expect(low).toBe(64 * MIB);
    await machine.type(`echo 1 >${CGROUPS}/${ID}.forks/cgroup.kill`);
  });

  test("a shutdown gives batch work its signal and its time, and the work runs again", async () => {
    const stop = "sleep 12; cat $NOMAD_SECRETS_DIR/word; exit 0";
    const script = `echo stopped >$NOMAD_SECRETS_DIR/word; trap '${stop}' USR1; echo started; sleep 9999 & wait`;
    for (const driver of DRIVERS) await runJob(driver, driver, script, { KillSignal: "SIGUSR1", KillTimeout: 30e9 });
    for (const driver of DRIVERS)
      await until(async () => (await notes(driver, 1)) && (await allocationOf(driver)).ClientStatus === "running");
    await machine.shutDown();
    await machine.powerOn();
    for (const driver of DRIVERS) expect(await notes(driver, 3)).toEqual(["started", "stopped", "started"]);
  });

  test("a power cut soon after a task's start leaves its artifact whole", async () => {
    await machine.type("cd /srv; head -c 300000 /dev/urandom >model; tar czf app.tar.gz model; sync");
    const Artifacts = [{ GetterSource: "file:///srv/app.tar.gz", RelativeDest: "local/" }];
    await runJob("release", "raw_exec", "wc -c <local/model >/run/size; exec sleep 9999", { Artifacts });
    const size = (): Promise<string> => until(() => machine.type("sleep 1; cat /run/size 2>/dev/null || true"));
    await size();
    // The sync of another file commits the names of all new files, without their contents.
    await machine.type(`sleep ${(seededRandom(SEED).next() * 8).toFixed(1)}; echo x >/srv/other; sync /srv/other`);
    await machine.powerOff();
    await machine.powerOn();
    expect(await size()).toBe("300000\n");
  });
});
