// One machine with the package. Its agent does not run when the shutdown begins, so steppe-shutdown.service acts.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, beforeAll, beforeEach, expect } from "@jest/globals";

import { Machine } from "../../support/machines/machine.js";
import { Network } from "../../support/machines/network.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { IMAGE } from "../../support/machines/production-cluster.js";
import { debianWithDocker, packageProgram } from "../../support/machines/software.js";
import { ROOT } from "../../support/manual/blocks.js";
import { makeExt4 } from "../../support/nemesis/disk.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { describe, test } = unlessMissing(missingForMachines);
const NOTES = "/var/lib/steppe/alloc/*/*/local/notes";
/** It notes its signal, and then needs a while and its secrets directory to stop. */
const script = (seconds: number): string =>
  [
    "exec >>$NOMAD_TASK_DIR/notes; echo stopped >$NOMAD_SECRETS_DIR/word; trap 'echo TERM; exit 0' TERM",
    `trap 'echo USR1; sleep ${seconds}; cat $NOMAD_SECRETS_DIR/word; exit 0' USR1`,
    "echo started; while :; do sleep 0.2; done",
  ].join("; ");
const task = (driver: string, { seconds = 1, config = "", fields = "" } = {}): string => `task "${driver}" {
  driver       = "${driver}"
  kill_signal  = "SIGUSR1"
  kill_timeout = "30s"
  ${fields}
  config {
    ${config}
    command = "/bin/sh"
    args    = ["-c", "${script(seconds)}"]
  }
}`;
const PRE_STOP = `pre_stop {
  command = "/bin/sh"
  args    = ["-c", "echo pre_stop >>/local/notes"]
}`;
const JOB = `job "db" {
  group "g" {
    ${task("docker", { config: `image = "${IMAGE}"`, fields: PRE_STOP })}
    ${task("exec")}
    ${task("raw_exec", { seconds: 10 })}
  }
}`;
const STOPPED_AND_STARTED = [
  "docker: started pre_stop USR1 stopped started",
  "exec: started USR1 stopped started",
  "raw_exec: started USR1 stopped started",
];

const directory = mkdtempSync(join(tmpdir(), "steppe-shutdown-"));
const packageFile = join(directory, "shared/steppe.deb");
let network: Network;
let machine: Machine;

async function notes(): Promise<string[]> {
  const print = `for file in ${NOTES}; do echo "$(echo $file | cut -d/ -f7):" $(cat $file 2>/dev/null); done`;
  return (await machine.type(print)).trim().split("\n");
}

const tasksStarted = (count: number): Promise<unknown> =>
  until(async () => (await notes()).join().split("started").length > 3 * count, "the tasks");

/** `repair` runs after the boot. Resolves with what the tasks have noted. */
async function reboot(repair = ""): Promise<string[]> {
  await machine.shutDown();
  await machine.powerOn();
  await machine.type(repair);
  await tasksStarted(2);
  return notes();
}

const unitLog = (): Promise<string> => machine.type("cat /root/unit.log");

describe("a shutdown", () => {
  beforeAll(async () => {
    mkdirSync(join(directory, "shared"));
    await packageProgram(join(ROOT, "packages/cli/bin/steppe.js"), packageFile);
    network = await Network.create({ ipv4: "203.0.113", hasRouter: true });
    makeExt4(join(directory, "disk/data.ext4"), 2000);
    machine = new Machine({
      name: "server-1",
      disk: join(directory, "disk"),
      layers: await debianWithDocker(),
      shared: [process.execPath, ROOT, join(directory, "shared")],
      cards: [{ network, host: 1 }],
    });
    await machine.powerOn();
    await machine.type(`dpkg -i ${packageFile}`);
    expect(await machine.type("systemd-analyze verify /lib/systemd/system/steppe*.service 2>&1")).toBe("");
    await machine.write("/etc/steppe.d/test.hcl", 'plugin "raw_exec" {\n  config {\n    enabled = true\n  }\n}\n');
    // The slowest task needs longer than this limit, so the unit must extend it.
    await machine.write(
      "/etc/systemd/system/steppe-shutdown.service.d/test.conf",
      "[Service]\nTimeoutStopSec=10\nStandardOutput=append:/root/unit.log\n",
    );
    await machine.type(`docker import -c 'ENV PATH=/bin' /srv/busybox.tar ${IMAGE}
      systemctl daemon-reload; systemctl enable --now steppe`);
    await until(async () => /ready/.test(await machine.type("steppe node status 2>&1 || true")), "the node");
    await machine.type("steppe job run -detach -", JOB);
    await tasksStarted(1);
  });

  beforeEach(() => machine.type(`for file in ${NOTES}; do echo started >$file; done; : >/root/unit.log`));

  afterAll(async () => {
    await machine?.powerOff();
    await network?.destroy();
    rmSync(directory, { recursive: true, force: true });
  });

  test("after a stop of the agent gives the tasks their stop, and they start again without a restart", async () => {
    await machine.type("systemctl stop steppe");
    expect(await reboot()).toEqual(STOPPED_AND_STARTED);
    const [{ TaskStates }, ...others] = JSON.parse(await machine.type("curl -s localhost:4646/v1/allocations"));
    expect([others, TaskStates.docker.Restarts, TaskStates.exec.Restarts]).toEqual([[], 0, 0]);
  });

  test("between the restarts of an agent with a broken configuration does the same", async () => {
    await machine.type("echo '{' >/etc/steppe.d/broken.hcl; systemctl restart steppe || true");
    const repair = "rm /etc/steppe.d/broken.hcl; systemctl reset-failed steppe; systemctl restart steppe";
    expect(await reboot(repair)).toEqual(STOPPED_AND_STARTED);
  });

  test("while the agent starts does the same, also after an upgrade from a package without the unit", async () => {
    await machine.type(`systemctl stop steppe-shutdown || true; rm -rf /run/steppe/*; dpkg -i ${packageFile}`);
    await machine.type("systemctl stop steppe; systemctl start --no-block steppe");
    expect(await reboot()).toEqual(STOPPED_AND_STARTED);
  });

  test("with a full disk does the same", async () => {
    await machine.type(`systemctl stop steppe; systemctl disable steppe; cd /var/lib/steppe
      fallocate -l 4G filler || true; cat /dev/zero >>filler || true`);
    expect(await reboot("rm /var/lib/steppe/filler; systemctl restart docker; systemctl enable --now steppe")).toEqual(
      STOPPED_AND_STARTED,
    );
  });

  test("of a machine whose agent runs starts no second one", async () => {
    expect(await reboot()).toEqual(STOPPED_AND_STARTED);
    expect(await unitLog()).toBe("");
  });

  test("is the only thing that stops tasks: a stop of the unit and a removal of the package do not", async () => {
    await machine.type(`systemctl stop steppe steppe-shutdown; systemctl start steppe-shutdown; dpkg -r steppe`);
    expect(await unitLog()).toContain("The tasks keep running");
    expect(await machine.type("systemctl is-active steppe-shutdown || true")).toBe("inactive\n");
    expect(await notes()).toEqual(["docker: started", "exec: started", "raw_exec: started"]);
    await machine.type(`dpkg -i ${packageFile}; systemctl start steppe`);
  });

  test("of a machine without tasks starts no agent", async () => {
    await machine.type("steppe job stop -yes db; systemctl stop steppe");
    await machine.shutDown();
    await machine.powerOn();
    expect(await unitLog()).toBe("");
  });
});
