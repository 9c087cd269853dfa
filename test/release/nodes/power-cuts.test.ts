// Tags: never-repeat
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { missingForGuests } from "../../support/machines/guest.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { extractDisk, VirtualMachine } from "../../support/machines/virtual-machine.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { SEED } from "../../support/search.js";
import { until } from "../../support/until.js";

type Shell = (lines: string) => Promise<string>;

const CUTS = 10;
/** These paths are the same in the guest and on the host. */
const [DATA, SERVED] = [join(tmpdir(), "data"), join(tmpdir(), "served")];
const numbers = (count: number): string => Array.from({ length: count }, (_, at) => `${at + 1}\n`).join("");
const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

const FILES = {
  "local/model": numbers(50_000),
  "local/rules": numbers(999),
  "local/once": numbers(100),
  "local/rendered": numbers(101),
  "local/payload": numbers(102),
  "../alloc/prepared": numbers(5000),
};
const WHOLE = Object.entries(FILES)
  .map(([name, text]) => `${sha256(text)}  ${name}\n`)
  .join("");
const CREATE_ARTIFACTS = `mkdir -p ${SERVED}; cd ${SERVED}; seq 50000 >model; seq 999 >rules; tar czf app.tar.gz rules`;
const START = `mount -t ext4 /dev/nvme0n2 ${DATA}; systemctl start steppe`;
const SERVE = `httpd -f -p 127.0.0.1:8099 -h ${SERVED}`;
const CONFIGURATION = {
  name: "virtual",
  data_dir: DATA,
  bind_addr: "127.0.0.1",
  server: { enabled: true, bootstrap_expect: 1 },
  client: { enabled: true, network_interface: "lo", options: { "driver.allowlist": "raw_exec" } },
  plugin: { raw_exec: { config: { enabled: true } } },
};

const task = (Name: string, script: string, fields: object): object => ({
  Name,
  Driver: "raw_exec",
  Config: { command: "/bin/sh", args: ["-c", script] },
  Resources: { CPU: 20, MemoryMB: 16 },
  LogConfig: { Disabled: true },
  ...fields,
});
const report = `f=/run/seen; sha256sum ${Object.keys(FILES).join(" ")} >$f.new 2>&1; mv $f.new $f`;
const Tasks = [
  task("prepare", "seq 5000 >../alloc/prepared", { Lifecycle: { Hook: "prestart" } }),
  task("main", `${report}; exec sleep 9999`, {
    Artifacts: [
      {
        GetterSource: "http://127.0.0.1:8099/model",
        GetterOptions: { checksum: `sha256:${sha256(FILES["local/model"])}` },
      },
      { GetterSource: "http://127.0.0.1:8099/app.tar.gz" },
    ],
    Templates: [
      { EmbeddedTmpl: FILES["local/once"], DestPath: "local/once", Once: true },
      { EmbeddedTmpl: FILES["local/rendered"], DestPath: "local/rendered" },
    ],
    DispatchPayload: { File: "payload" },
  }),
];
const Job = {
  ID: "work",
  Type: "batch",
  ParameterizedJob: { Payload: "required" },
  TaskGroups: [{ Name: "g", Tasks, EphemeralDisk: { SizeMB: 110 }, ReschedulePolicy: { Attempts: 0 } }],
};

const post = (path: string, body: object): string =>
  `curl -sS --fail-with-body http://127.0.0.1:4646/v1/${path} --data-binary '${JSON.stringify(body)}'`;
const onHost: Shell = async (lines) => (await promisify(execFile)("sh", ["-ec", lines])).stdout;

/** The checksums of the files with which the main task has started since the boot. */
function seenBy(shell: Shell): Promise<string> {
  const read = `for n in 1 2 3 4 5 6 7 8; do [ ! -e /run/seen ] || exec cat /run/seen; sleep 0.5; done`;
  return until(() => shell(read), "the task");
}

async function whileRunning(program: string, args: string[], work: () => Promise<void>): Promise<void> {
  const child = spawn(program, args, { stdio: ["ignore", "inherit", "inherit"] });
  const exited = once(child, "exit");
  try {
    await work();
  } finally {
    child.kill();
    await exited;
  }
}

// A boot takes minutes under emulation. So each cut is a copy of the disk without the guest's page cache, on which the
// package's agent then starts on the host. After the last cut the guest itself boots too.
unlessMissing(missingForGuests ?? missingForMachines).describe("power cuts at seeded moments of a job's start", () => {
  let machine: VirtualMachine;
  const inGuest: Shell = (lines) => machine.type(lines);
  const diskOf = (cut: number): string => join(tmpdir(), `cut-${cut}`);
  const cuts: number[] = [];
  const hadStarted: boolean[] = [];

  beforeAll(async () => {
    machine = new VirtualMachine();
    await machine.build(`${CREATE_ARTIFACTS}
      mkdir ${DATA}
      rm /etc/steppe.d/*; echo '${JSON.stringify(CONFIGURATION)}' >/etc/steppe.d/test.json
      printf '[Service]\\nExecStart=busybox ${SERVE}\\n' >/etc/systemd/system/files.service
      systemctl add-wants multi-user.target files.service
      systemctl mask docker.service docker.socket containerd.service systemd-tmpfiles-setup.service`);
    await machine.powerOn();
    await inGuest(`${START}; ${post("jobs", { Job })} --retry 30 --retry-delay 1`);
    await inGuest(post("job/work/dispatch", { Payload: btoa(FILES["local/payload"]) }));
    // The duration of the start is known only afterwards, so the cuts are chosen from copies of all its moments.
    const random = seededRandom(SEED);
    const isLastCopy = async (): Promise<boolean> => {
      const at = hadStarted.length;
      await sleep(random.next() * 600);
      // The sync of another file commits the names of all new files, without their contents.
      const state = await inGuest(`cd ${DATA}; echo x >unsynced-${at}; echo x >other-${at}; sync other-${at}
        [ ! -e /run/seen ] || echo started`);
      hadStarted.push(state !== "");
      const isLast = hadStarted.length >= CUTS && hadStarted[at - 1];
      if (isLast) await machine.powerOff();
      await machine.copySecondDisk(diskOf(at));
      return isLast;
    };
    await until(isLastCopy, "the task's start");
    const last = hadStarted.length - 1;
    const firstOf = (part: number): number => Math.floor((part * last) / (CUTS - 1));
    for (let part = 0; part < CUTS - 1; part++)
      cuts.push(firstOf(part) + Math.floor(random.next() * (firstOf(part + 1) - firstOf(part))));
    cuts.push(last);
  });
  afterAll(() => machine?.destroy());

  test("the task starts with whole files from what each cut has left on the disk", async () => {
    const client = { ...CONFIGURATION.client, stop_tasks_on_shutdown: true };
    const file = join(tmpdir(), "agent.json");
    writeFileSync(file, JSON.stringify({ ...CONFIGURATION, client, log_level: "error" }));
    await onHost(CREATE_ARTIFACTS);
    let lostWrites = 0;
    await whileRunning("busybox", SERVE.split(" "), async () => {
      for (const cut of cuts) {
        mkdirSync(DATA);
        await extractDisk(diskOf(cut), DATA);
        if (readFileSync(join(DATA, `unsynced-${cut}`), "utf8") === "") lostWrites++;
        await whileRunning(machine.program, ["agent", `-config=${file}`], async () => {
          expect([cut, await seenBy(onHost)]).toEqual([cut, WHOLE]);
        });
        await onHost(`rm /run/seen; findmnt -rno TARGET | grep ^${DATA}/ | sort -r | xargs -r umount`);
        rmSync(DATA, { recursive: true });
      }
    });
    expect(lostWrites).toBeGreaterThan(CUTS / 2);
    expect(hadStarted).toContain(false);
  });

  test("so it does when the guest boots after the last cut", async () => {
    await machine.powerOn();
    await inGuest(START);
    expect(await seenBy(inGuest)).toBe(WHOLE);
  });
});
