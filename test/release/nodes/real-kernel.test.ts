import { execFileSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { missingForGuests } from "../../support/machines/guest.js";
import { missingForImages } from "../../support/machines/guide-images.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { VirtualMachine } from "../../support/machines/virtual-machine.js";
import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { NotYet, notYet, until } from "../../support/until.js";

const MIB = 2 ** 20;
const CPU_OF = { raw_exec: 100, exec: 1200, docker: 300 };
const DRIVERS = Object.keys(CPU_OF);
const CONTAINER = "/sys/fs/cgroup/system.slice/docker-*.scope";
const CGROUPS = "/sys/fs/cgroup/steppe";
/** The database is created without emulation. The container mounts its programs, because an import takes long. */
const CREATE_DATABASE = `mkdir -p /srv/pg/opt; tar -x -C /srv/pg -f /mnt/postgres.tar; mkdir /srv/pg/dev; install -m 666 /etc/hostname /srv/pg/dev/null
  PATH=/bin /usr/sbin/chroot --userspec=999 /srv/pg initdb --no-sync --auth=trust /var/lib/postgresql/data`;
/** The host may have the libraries of a newer compiler in /opt, where the loader finds them only by its cache. */
const DATABASE_PATHS = ["bin", "lib", "lib64", "opt", "usr", "var", "tmp", "etc/passwd", "etc/ld.so.cache"];
const START_DOCKER = "systemctl start docker || { journalctl --unit=docker --output=cat --lines=20; exit 1; }";
const PSQL = "/usr/sbin/chroot /srv/pg /bin/psql -h 127.0.0.1 -U postgres -At";

unlessMissing(missingForGuests ?? missingForMachines ?? missingForImages).describe("on Debian's own kernel", () => {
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
      const text = await machine.type(`sleep 3; cat /var/lib/steppe/alloc/*/${task}/local/notes 2>/dev/null || true`);
      const lines = text.split("\n").slice(0, -1);
      return lines.length >= count && lines;
    }, `${count} lines of ${task}`).catch(async (error: unknown) => {
      const log = await machine.type("journalctl --unit=docker --unit=steppe --output=cat --lines=60");
      throw new Error(`${String(error)}\n${log}`);
    });

  beforeAll(async () => {
    machine = new VirtualMachine();
    execFileSync(join(ROOT, "test/support/machines/build-images.sh"), [tmpdir(), "postgres"]);
    await machine.build(CREATE_DATABASE);
    await machine.powerOn();
    const configuration = {
      plugin: { raw_exec: { config: { enabled: true } }, docker: { config: { volumes: { enabled: true } } } },
    };
    await machine.type(`echo '${JSON.stringify(configuration)}' >/etc/steppe.d/test.json
      ${START_DOCKER}
      docker import -c 'ENV PATH=/bin' /srv/busybox.tar busybox:1
      docker commit $(docker create --name=draft --user=999 --stop-signal=SIGINT busybox:1 postgres) postgres:15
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

  test("tasks of all drivers start, and their supervisors are outside the agent's service", async () => {
    const stop = "sleep 12; cat $NOMAD_SECRETS_DIR/word; exit 0";
    const script = `echo stopped >$NOMAD_SECRETS_DIR/word; trap '${stop}' USR1; echo started; sleep 9999 & wait`;
    for (const [driver, CPU] of Object.entries(CPU_OF))
      await runJob(driver, driver, script, {
        KillSignal: "SIGUSR1",
        KillTimeout: 30e9,
        Resources: { CPU, MemoryMB: 64 },
      });
    for (const driver of DRIVERS)
      await until(async () => (await notes(driver, 1)) && (await allocationOf(driver)).ClientStatus === "running");
    const cgroups = await machine.type(`for file in /var/lib/steppe/client/drivers/*/*exec/supervisor; do
      read pid rest <$file; cat /proc/$pid/cgroup; done`);
    expect(cgroups).toBe("0::/steppe-supervisors\n".repeat(2));
  });

  /** Runs a busy loop in each cgroup, all on one core, until the first one's part of their time is in the range. */
  async function awaitShare(min: number, max: number, ...groups: string[]): Promise<number> {
    // A move into a cgroup can reset the affinity, so that is set afterwards.
    const pids = await machine.type(`for group in ${groups.join(" ")}; do
      sh -c 'while :; do :; done' & printf '%s ' $!; echo $! >$group/cgroup.procs; taskset -pc 1 $! >/dev/null; done`);
    const print = `for pid in ${pids}; do read ns rest </proc/$pid/schedstat; echo $ns; done`;
    const measure = async (): Promise<number> => {
      const times = (await machine.type(`${print}; sleep 8; ${print}`)).split("\n").map(Number);
      const used = groups.map((_, at) => times[at + groups.length] - times[at]);
      const share = used[0] / used.reduce((sum, one) => sum + one);
      if (share >= min && share <= max) return share;
      const weights = await machine.type(`cd /sys/fs/cgroup
        grep . steppe/cpu.weight steppe/*/cpu.weight system.slice/*.scope/cpu.weight
        grep usage_usec */cpu.stat system.slice/*.s*e/cpu.stat || true`);
      throw new NotYet(`${used.join(" : ")} ns\n${weights}`);
    };
    return await until(measure, `the share of ${groups[0]}`, 120_000).finally(() => machine.type(`kill ${pids}`));
  }

  test("cpu is a share between drivers, and the agent comes before them all", async () => {
    const [raw, isolated] = [`${CGROUPS}/*.raw_exec.*`, `${CGROUPS}/*.exec`];
    expect(await awaitShare(0.2, 0.3, raw, CONTAINER)).toBeCloseTo(100 / 400, 1);
    expect(await awaitShare(0.7, 0.8, isolated, raw, CONTAINER)).toBeCloseTo(1200 / 1600, 1);
    expect(await awaitShare(0.5, 1, "/sys/fs/cgroup/steppe.service", isolated, raw, CONTAINER)).toBeGreaterThan(0.5);
  });

  test("a container has no swap after a reload of systemd", async () => {
    await machine.type("systemctl daemon-reload");
    await until(async () => (await machine.type(`sleep 3; cat ${CONTAINER}/memory.swap.max`)) === "0\n", "the limit");
  });

  test("a shutdown stops PostgreSQL cleanly with clients connected, and batch work gets its time and runs again", async () => {
    const Config = {
      image: "postgres:15",
      network_mode: "host",
      volumes: DATABASE_PATHS.map((name) => `/srv/pg/${name}:/${name}`),
      args: ["postgres", "-h", "127.0.0.1", "-D", "/var/lib/postgresql/data"],
    };
    const Tasks = [{ Name: "db", Driver: "docker", Config, Resources: { CPU: 1000 } }];
    await request("jobs", { Job: { ID: "db", TaskGroups: [{ Name: "db", Tasks }] } });
    const query = (sql: string): Promise<string> => until(() => machine.type(`${PSQL} -c "${sql}"`).catch(notYet), sql);
    const logAfterStarts = (count: number): Promise<string> =>
      until(async () => {
        const log = await machine.type("sleep 5; cat /var/lib/steppe/alloc/*/alloc/logs/db.stderr.0 || true");
        return log.split("ready to accept connections").length > count ? log : notYet(log);
      }, "PostgreSQL");
    await logAfterStarts(1);
    // The recovery after a crash would empty this table.
    await query("create unlogged table orders as select generate_series(1, 100)");
    // These clients outlast the agent, as those on other machines do.
    await machine.type(
      `for n in 1 2; do systemd-run -p DefaultDependencies=no ${PSQL} -c 'select pg_sleep(9999)'; done`,
    );
    await query("select 1 from pg_stat_activity where wait_event = 'PgSleep' having count(*) = 2");
    await machine.shutDown();
    await machine.powerOn();
    await machine.type(`${START_DOCKER}; systemctl start steppe`);
    for (const driver of DRIVERS) expect(await notes(driver, 3)).toEqual(["started", "stopped", "started"]);
    const log = await logAfterStarts(2);
    expect(await query("select count(*) from orders")).toBe("100\n");
    expect(log).toMatch(/fast shutdown request(.*terminating connection){2}.*database system is shut down/s);
  });
});
