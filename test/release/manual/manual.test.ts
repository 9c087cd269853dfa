import { execFile, execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import {
  type Block,
  blocksOf,
  PAGES,
  ROOT,
  sectionOf as section,
  stepsOf,
  typeBlock,
} from "../../support/manual/blocks.js";
import { notYet, until } from "../../support/until.js";
import { Machine } from "../../support/machines/machine.js";
import { Network } from "../../support/machines/network.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { emptyDebian } from "../../support/machines/software.js";
import { missingNotices, RUNTIME } from "../../support/packaging/shipped-notices.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { withHostNetwork } from "../../support/downloads.js";

/**
 * The manual, typed as it stands: from machines that have an empty Debian, without Node and without the Internet, to a cluster that is secured, backed up,
 * and restored after most of its servers are gone. `<!-- on NAME -->` above a block says where it is typed.
 */
const missing = missingForMachines ?? missingPrograms("patchelf");

const directory = mkdtempSync(join(tmpdir(), "steppe-manual-"));
/** The packages of Steppe, as a layer on top of Debian. */
const base = join(directory, "base");
const machines = new Map<string, Machine>();
let debian: string[];
let network: Network;

const at = (name: string): Machine => {
  const machine = machines.get(name);
  if (machine === undefined) throw new Error(`there is no machine ${name}`);
  return machine;
};

const ADDRESSES: Readonly<Record<string, string>> = {
  "server-1": "10.0.0.1",
  "server-2": "10.0.0.2",
  "server-3": "10.0.0.3",
  "node-1": "10.0.0.4",
  desk: "10.0.0.5",
};

async function boot(...names: string[]): Promise<void> {
  for (const name of names) {
    const cards = [{ network, host: Number(ADDRESSES[name]?.split(".").at(-1)) }];
    const machine = new Machine({ name, disk: mkdtempSync(join(directory, name)), layers: [base, ...debian], cards });
    machines.set(name, machine);
    await machine.powerOn();
  }
}

async function destroy(...names: string[]): Promise<void> {
  for (const name of names) {
    await at(name).powerOff();
    machines.delete(name);
  }
}

// test/release/backup/recovery-drill.test.ts types the section that needs all servers destroyed.
const steps = PAGES.machines.flatMap(stepsOf).filter(({ heading }) => heading !== "Restore into a new cluster");
const typed = new Set<string>();
const keyOf = ({ page, heading, lines }: Block): string => `${page}, ${heading}: ${lines}`;

/** Types blocks on the machines that they name, or only `on` these. Resolves with what the last one printed. */
async function type(blocks: readonly Block[], on?: readonly string[]): Promise<string> {
  let printed = "";
  for (const block of blocks) {
    const typing = (on ?? block.on).map((name) => typeBlock(block, (lines) => at(name).type(`exec 2>&1\n${lines}`)));
    printed = (await Promise.all(typing)).at(-1) ?? "";
    typed.add(keyOf(block));
  }
  return printed;
}

const follow = (page: string, heading: string): Promise<string> => type(section(page, heading));

const see = (name: string, command: string, what: RegExp): Promise<unknown> =>
  until(
    async () => what.test(await at(name).type(`${command} || true`)),
    `${what} in what \`${command}\` says on ${name}`,
  );

/** A package that is newer than that one, and has nothing else that is new. */
function newer(file: string): void {
  const unpacked = join(directory, "unpacked");
  execFileSync("dpkg-deb", ["-R", file, unpacked]);
  const control = join(unpacked, "DEBIAN/control");
  writeFileSync(control, readFileSync(control, "utf8").replace(/^Version: .*$/m, "Version: 999.0"));
  execFileSync("dpkg-deb", ["--root-owner-group", "-Znone", "--build", unpacked, join(base, "srv/newer.deb")]);
  rmSync(unpacked, { recursive: true });
}

unlessMissing(missing).describe("the manual", () => {
  beforeAll(async () => {
    const run = promisify(execFile);
    [debian] = await Promise.all([
      emptyDebian(),
      run(...withHostNetwork(process.execPath, [join(ROOT, "scripts/package.mjs"), `--arch=${process.arch}`]), {
        cwd: ROOT,
      }),
    ]);
    const built = join(ROOT, "dist-packages");
    const file = readdirSync(built).find((name) => name.endsWith(".deb")) ?? "";
    for (const name of ["root", "srv"]) mkdirSync(join(base, name), { recursive: true });
    newer(join(built, file));
    copyFileSync(join(built, file), join(base, "root", file));
    network = await Network.create({ ipv4: "10.0.0" });
  });

  afterAll(async () => {
    for (const machine of machines.values()) await machine.powerOff();
    await network?.destroy();
    rmSync(directory, { recursive: true, force: true });
  });

  test("the packages have checksums and licence notices", () => {
    const cwd = join(ROOT, "dist-packages");
    const shell = (line: string): string =>
      execFileSync("sh", ["-c", line], { cwd, encoding: "utf8", maxBuffer: 2 ** 24 });
    expect(shell("sha256sum -c SHA256SUMS")).toMatch(/^\S+\.tgz: OK\n\S+\.tar\.gz: OK\n\S+\.deb: OK\n$/);
    const notices = "--wildcards '*/THIRD-PARTY-NOTICES.txt'";
    expect(shell(`tar -xzOf *.tgz ${notices}`)).toContain("SIL OPEN FONT LICENSE");
    for (const unpack of ["gzip -dc *.tar.gz", "dpkg-deb --fsys-tarfile *.deb"])
      expect(missingNotices(shell(`${unpack} | tar -xO ${notices}`), RUNTIME)).toEqual([]);
  });

  describe("one machine, which grows to three", () => {
    const pid = (): Promise<string> => at("server-1").type("systemctl show -P MainPID steppe");
    /** Process number and start time of the job's task. */
    const task = (): Promise<string> => at("server-1").type("cut -d' ' -f1,22 /var/lib/steppe/client/drivers/*/*/task");

    test("cluster.md: a service that runs a job, without Node and without the Internet", async () => {
      await boot("server-1");
      await follow("cluster.md", "One server");
      expect(await at("server-1").type("systemd-analyze verify /lib/systemd/system/steppe.service 2>&1")).toBe("");
      expect(await at("server-1").type("systemctl show -P StatusText steppe")).toMatch(/^listens on http:/);
      expect(await at("server-1").type("stat -c '%a %G' /etc/steppe.d")).toBe("750 steppe\n");
    });

    test("the service takes a changed configuration, and shows its metrics", async () => {
      const before = await pid();
      await at("server-1").type(`echo 'log_level = "DEBUG"' >/etc/steppe.d/log.hcl; systemctl reload steppe`);
      await at("server-1").type("systemctl kill --signal=USR1 --kill-whom=main steppe");
      await see(
        "server-1",
        "journalctl --unit=steppe --no-pager --output=cat",
        /# TYPE nomad_client_allocations_running gauge/,
      );
      expect(await pid()).toBe(before);
    });

    test("install.md, Upgrade: a newer package takes over, and the job goes on", async () => {
      const [running, agent] = [await task(), await pid()];
      await at("server-1").type("rm steppe_*.deb; cp /srv/newer.deb steppe_999.0_amd64.deb");
      await follow("install.md", "Upgrade");
      expect(await pid()).not.toBe(agent);
      await see("server-1", "steppe node status", /ready/);
      expect(await task()).toBe(running);
      expect(await at("server-1").type("steppe job allocs example")).toMatch(/\srunning\s/);
    });

    test("cluster.md: a machine that has run alone is refused and reset, and three servers keep the job", async () => {
      const running = await task();
      await boot("server-2", "server-3");
      await Promise.all([
        type(section("cluster.md", "One server").slice(0, 2), ["server-2"]),
        type(section("cluster.md", "Install without starting"), ["server-3"]),
      ]);
      const grow = section("cluster.md", "Grow one server to three");
      await type(grow.slice(0, 1), ["server-1", "server-2"]);
      await follow("cluster.md", "Servers belong to another cluster");
      await follow("cluster.md", "Reset a machine");
      await type(grow.slice(0, 1), ["server-3"]);
      await type(grow.slice(1));
      const members = await at("server-1").type("steppe server members 2>&1");
      expect(members).toMatch(/^Name[^]* alive +true/);
      await see("server-3", "steppe node status", /(ready[^]*){3}/);
      expect(await task()).toBe(running);
    });

    test("purging leaves nothing behind but what people have written", async () => {
      await at("server-1").type("steppe job stop -purge example; rm /etc/steppe.d/log.hcl; dpkg --purge steppe");
      expect(await at("server-1").type("ls -d /etc/steppe.d /var/lib/steppe /usr/lib/steppe 2>/dev/null || true")).toBe(
        "",
      );
      const volume = "/var/lib/steppe/host_volumes/db";
      await at("server-2").type(`mkdir -p ${volume}; echo rows >${volume}/table; dpkg --purge steppe`);
      expect(await at("server-2").type(`ls -A /var/lib/steppe; cat ${volume}/table`)).toBe("host_volumes\nrows\n");
      await destroy("server-1", "server-2", "server-3");
    });
  });

  describe("a cluster", () => {
    const servers = ["server-1", "server-2", "server-3"];

    test("cluster.md: three servers elect a leader, and a node runs a job", async () => {
      await boot(...servers, "node-1", "desk");
      await Promise.all([follow("cluster.md", "Install without starting"), at("desk").type("dpkg -i steppe_*.deb")]);
      await follow("cluster.md", "Servers");
      await follow("cluster.md", "Nodes");
      await at("server-1").type("steppe job init; steppe job run example.nomad.hcl");
      await follow("upgrading.md", "Steps");
    });

    test("security.md: HTTPS, tokens, a node that proves who it is, and a team", async () => {
      await follow("cluster.md", "Certificates");
      for (const name of servers) {
        for (const file of ["global-server-nomad.pem", "global-server-nomad-key.pem"])
          await at("desk").copyTo(at(name), `${name}/${file}`, `/etc/steppe/${file}`);
        await at("desk").copyTo(at(name), "nomad-agent-ca.pem", "/etc/steppe/nomad-agent-ca.pem");
      }
      await follow("cluster.md", "Secure the servers");
      const leader = "curl -s --cacert nomad-agent-ca.pem https://10.0.0.1:4646/v1/status/leader";
      await see("desk", leader, /10\.0\.0\.\d:4647/);
      const token = /Secret ID += (\S+)/.exec(await follow("cluster.md", "The first token"))?.[1] ?? "";
      expect(token).toHaveLength(36);
      await at("desk").type(`export NOMAD_TOKEN=${token}`);
      await at("server-1").type(`export NOMAD_TOKEN=${token}`);
      await type(section("cluster.md", "Secure the nodes").slice(0, 1));
      await at("desk").copyTo(at("node-1"), "node-1.sh", "/root/node-1.sh");
      await type(section("cluster.md", "Secure the nodes").slice(1));
      await see("desk", "steppe node status", /node-1 .*ready/);
      await see("desk", "steppe job allocs example", /\srunning\s/);
      expect(await follow("security.md", "Teams")).toContain("team-a");
    });

    test("cluster.md: renewed certificates and a new root key are used without a restart", async () => {
      const served = (address: string): Promise<string> =>
        at("desk").type(`curl -sk -o /dev/null -w '%{certs}' https://${address}:4646/v1/agent/health`);
      const renewals = [
        ["Renew a server's certificate", "server-1", "server-1/global-server-nomad", "/etc/steppe/global-server-nomad"],
        ["Renew a node's certificate", "node-1", "global-client-nomad", "/etc/steppe.d/agent"],
      ] as const;
      for (const [heading, name, from, to] of renewals) {
        const before = await served(ADDRESSES[name] ?? "");
        await type(section("cluster.md", heading).slice(0, 1));
        for (const ending of [".pem", "-key.pem"]) await at("desk").copyTo(at(name), from + ending, to + ending);
        await type(section("cluster.md", heading).slice(1));
        await until(
          async () => (await served(ADDRESSES[name] ?? "").catch(notYet)) !== before,
          `the new certificate of ${name}`,
        );
      }
      await follow("security.md", "Rotate the root key");
      await follow("cluster.md", "Commands on a server");
      expect(await follow("on-call.md", "My job is pending")).toMatch(/\srunning\s/);
    });

    test("backup.md: what is saved comes back", async () => {
      await at("desk").type("steppe var put nomad/jobs/example user=admin");
      await follow("backup.md", "Create the recovery key");
      await follow("backup.md", "Save");
      await at("desk").type("steppe var put -force nomad/jobs/example user=other; steppe job stop -purge example");
      await type(section("volume-backups.md", "Restore the state"), ["desk"]);
      expect(await at("desk").type("steppe var get -item user nomad/jobs/example")).toContain("admin");
      await see("desk", "steppe job allocs example", /\srunning\s/);
    });

    test("on-call.md: one server of three is left, and goes on", async () => {
      await destroy("server-2", "server-3");
      const blocks = section("on-call.md", "No cluster leader");
      const info = await type(blocks.slice(0, -1));
      const id = /([0-9a-f-]{36})[^\n]*10\.0\.0\.1:4647/.exec(info)?.[1] ?? "";
      const peers = blocksOf("docs/operating/on-call.md").find(({ language }) => language === "json")?.lines ?? "";
      await at("server-1").type("cat >/var/lib/steppe/raft/peers.json", peers.replace(/[0-9a-f-]{36}/, id));
      await type(blocks.slice(-1));
      await see("desk", "steppe server members", /server-1\.global.*alive +true/);
      expect(await at("desk").type("steppe var get -item user nomad/jobs/example")).toContain("admin");
      await see("desk", "steppe job allocs example", /\srunning\s/);
    });

    test("cluster.md: the management token is lost", async () => {
      await at("server-1").type("unset NOMAD_TOKEN");
      const token = /Secret ID += (\S+)/.exec(await follow("cluster.md", "The management token is lost"))?.[1];
      expect(await at("desk").type(`NOMAD_TOKEN=${token} steppe acl token self`)).toContain("management");
    });
  });

  test("no block was skipped", () => {
    expect(steps.map(keyOf).filter((key) => !typed.has(key))).toEqual([]);
  });
});
