import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { type Block, ROOT, sectionOf, typeBlock } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { IS_SOAK } from "../../support/search.js";
import { notYet, until } from "../../support/until.js";
import { Authority, ROOTS } from "../../support/machines/authority.js";
import { installGuideImages, missingForImages } from "../../support/machines/guide-images.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ProductionCluster } from "../../support/machines/production-cluster.js";
import { HEARTBEAT_GRACE, PATIENT_RAFT } from "../../support/machines/timing.js";

const GUIDE = "compose-to-https.md";
const DOMAIN = "shop.example.com";
const CALLS = "/root/calls.jsonl";
/** The first certificate is due for renewal while the releases run. */
const FIRST_LIFETIME_SECONDS = 150;
const LIFETIME_SECONDS = 90 * 86_400;

interface Call {
  readonly address: string;
  readonly path: string;
  readonly startedMs: number;
  readonly endedMs: number;
  readonly body?: string;
  readonly serial?: string;
  readonly error?: string;
}

/** A container of the application, as its machine's Docker lists it. */
interface Container {
  readonly machine: Machine;
  readonly id: string;
  readonly image: string;
}

unlessMissing(missingForMachines ?? missingForImages).describe("a Compose file on three new machines", () => {
  let cluster: ProductionCluster;
  let authority: Authority;
  let firstSerial: string | undefined;
  let callsTaken = 0;

  const addressOf = (machine: Machine): string => cluster.addresses(machine).public;
  const living = (): Machine[] => cluster.servers.filter(({ isOn }) => isOn);

  function type(block: Block, edit = (lines: string) => lines): Promise<string> {
    return typeBlock(block, (lines) => cluster.machine("server-1").type(`exec 2>&1\n${edit(lines)}`));
  }

  async function follow(heading: string): Promise<void> {
    for (const block of sectionOf(GUIDE, heading)) await type(block);
  }

  /** Asks the machines, not Steppe. */
  async function containersOf(service: string): Promise<Container[]> {
    const list = `docker ps --filter name=^${service}- --format '{{.ID}} {{.Image}}'`;
    const lists = living().map(async (machine) => {
      const lines = (await machine.type(list)).split("\n").filter(Boolean);
      return lines.map((line) => ({ machine, id: line.split(" ")[0], image: line.split(" ")[1] }));
    });
    return (await Promise.all(lists)).flat();
  }

  const idsOf = async (service: string): Promise<string[]> => (await containersOf(service)).map(({ id }) => id);

  const get = (machine: Machine, path: string): Promise<string> =>
    cluster.desk.type(
      `curl -fsS --max-time 20 --cacert ${ROOTS} --resolve ${DOMAIN}:443:${addressOf(machine)} https://${DOMAIN}${path}`,
    );

  /** Waits until the machines run two copies of the web service and one worker, and nothing else of the shop. */
  async function waitForVersion(version: number): Promise<void> {
    await until(async () => {
      const containers = [...(await containersOf("web")), ...(await containersOf("worker"))];
      const versions = containers.map(({ image }) => image.split(":").at(-1)).join();
      return versions === [version, version, version].join() || notYet(`the machines run the versions ${versions}`);
    }, `version ${version} alone`);
  }

  /** Waits for a new query of the database through each living machine. Returns the calls since the last time. */
  async function takeCalls(): Promise<Call[]> {
    const sinceMs = Date.now();
    const calls = await until(async () => {
      const lines = (await cluster.desk.type(`tail -n +${callsTaken + 1} ${CALLS}`)).split("\n");
      const logged = lines.slice(0, -1).map((line) => JSON.parse(line) as Call);
      const queries = logged.filter(({ startedMs, path }) => startedMs >= sinceMs && path !== "/");
      return living().every((machine) => queries.some(({ address }) => address === addressOf(machine))) && logged;
    }, "a query through every living machine");
    callsTaken += calls.length;
    return calls.filter(({ address }) => living().some((machine) => addressOf(machine) === address));
  }

  async function expectNoFailedCall(step: string, isExempt?: (call: Call) => boolean): Promise<void> {
    const calls = await takeCalls();
    const failed = calls.filter(({ error }) => error !== undefined);
    const slowestMs = Math.max(...calls.map(({ startedMs, endedMs }) => endedMs - startedMs));
    process.stderr.write(
      `${step}: ${failed.length} of ${calls.length} calls failed, the slowest took ${slowestMs} ms\n`,
    );
    expect(failed.filter((call) => !isExempt?.(call))).toEqual([]);
  }

  const servedSerials = async (): Promise<(string | undefined)[]> => {
    const lines = (await cluster.desk.type(`tail -n 12 ${CALLS}`)).split("\n").slice(0, -1);
    return lines.map((line) => (JSON.parse(line) as Call).serial);
  };

  beforeAll(async () => {
    cluster = await ProductionCluster.start({
      setup: "commands",
      configuration: HEARTBEAT_GRACE + PATIENT_RAFT,
    });
    await installGuideImages(cluster.servers, ["postgres", "caddy", "shop"]);
    await installGuideImages([cluster.desk], ["pebble"]);
    authority = await Authority.start(cluster, DOMAIN, FIRST_LIFETIME_SECONDS);
    await cluster.waitUntilHealthy();
  });

  afterAll(() => cluster?.destroy());

  test("two commands give a valid HTTPS answer on each machine", async () => {
    const flags = await authority.flagsOn(cluster.machine("server-1"));
    const [setup] = sectionOf(GUIDE, "Start the ingress");
    await type(setup, (lines) => lines.replace("setup ingress", `$& ${flags}`));
    await follow("Run the application");

    for (const server of cluster.servers) {
      expect(await until(() => get(server, "/").catch(notYet))).toBe("shop 1\n");
      expect(await get(server, "/cgi-bin/migrations")).toBe("1\n");
    }
    expect(new Set((await containersOf("web")).map(({ machine }) => machine.name)).size).toBe(2);

    await authority.restart(LIFETIME_SECONDS);
    const caller = `${process.execPath} ${join(ROOT, "test/support/machines/https-caller.mjs")} ${DOMAIN} ${ROOTS} ${CALLS}`;
    await cluster.desk.type(`touch ${CALLS}; systemd-run ${caller} ${cluster.servers.map(addressOf).join(" ")}`);
    await expectNoFailedCall("at rest");
    [firstSerial] = await servedSerials();
  });

  test("the password is neither in the jobs nor on a server's disk", async () => {
    const password = (await cluster.machine("server-1").type("cut -d= -f2 .env")).trim();
    const paths = ["/v1/job/shop", "/v1/job/shop-migrate", "/v1/allocations"];
    for (const path of paths) expect(JSON.stringify(await cluster.request(path))).not.toContain(password);
    const search = `grep -rlF ${password} /var/lib/steppe --exclude-dir=secrets --exclude-dir=private || true`;
    for (const server of cluster.servers) expect(await server.type(search)).toBe("");
  });

  test("a release migrates once, replaces the application, and leaves the database running", async () => {
    const database = await idsOf("db");
    await follow("Release");
    await waitForVersion(2);
    expect(await idsOf("db")).toEqual(database);
    expect(await get(cluster.servers[0], "/cgi-bin/migrations")).toBe("1 2\n");
    await expectNoFailedCall("release");
  });

  test("after a release that crashes, and one whose migration fails, the old version serves", async () => {
    await follow("When a release fails");
    await waitForVersion(2);
    expect(await get(cluster.servers[0], "/cgi-bin/migrations")).toBe("1 2 3\n");
    await expectNoFailedCall("bad releases");
  });

  test("the certificate is renewed on every machine", async () => {
    await until(async () => !(await servedSerials()).includes(firstSerial), "a new certificate");
    await expectNoFailedCall("renewal");
  });

  /** A machine with a copy of the web service, and without the database. */
  async function machineWithWebOnly(): Promise<Machine> {
    const [database] = await containersOf("db");
    return (await containersOf("web")).find(({ machine }) => machine !== database.machine)!.machine;
  }

  test("a drained machine keeps answering", async () => {
    const machine = await machineWithWebOnly();
    await machine.type("steppe node drain -self -enable -yes");
    await waitForVersion(2);
    expect((await containersOf("web")).map((copy) => copy.machine.name)).not.toContain(machine.name);
    await expectNoFailedCall("drain");
    await machine.type("steppe node eligibility -self -enable");
  });

  test("the other machines keep answering when the leader's machine loses its power", async () => {
    const machine = await machineWithWebOnly();
    if ((await cluster.leader()) !== machine) {
      await machine.type(
        `steppe operator raft transfer-leadership -peer-address ${cluster.addresses(machine).private}:4647`,
      );
      await until(async () => (await cluster.leader()) === machine, "the transfer of leadership");
    }
    const cutMs = Date.now();
    await machine.powerOff();
    const offMs = Date.now();
    await cluster.leader(living());
    // `HEARTBEAT_GRACE` delays the replacement by minutes, so only the soak tier waits for it.
    if (IS_SOAK) await waitForVersion(2);
    // A proxy cannot repeat a request whose response has begun, and then closes the connection without a status.
    await expectNoFailedCall(
      "killed leader",
      ({ startedMs, endedMs, error = "" }) =>
        startedMs < offMs && endedMs > cutMs && /socket hang up|aborted/.test(error),
    );
  });

  test("after a reboot of all machines the application returns with its data", async () => {
    await Promise.all(cluster.servers.map((server) => server.powerOff()));
    await Promise.all(cluster.servers.map((server) => server.powerOn()));
    const startedMs = Date.now();
    for (const server of cluster.servers)
      expect(await until(() => get(server, "/cgi-bin/migrations").catch(notYet))).toBe("1 2 3\n");
    process.stderr.write(`reboot: every machine answers after ${Date.now() - startedMs} ms\n`);
    await waitForVersion(2);
  });
});
