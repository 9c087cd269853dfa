// One of each kind of problem that these machines can have, all at once and in real time.
import { join } from "node:path";

import { afterAll, beforeAll, expect } from "@jest/globals";
import type { ProblemList } from "@steppe/structs";

import type { Machine } from "../../support/machines/machine.js";
import { missingForMachines } from "../../support/machines/prerequisite.js";
import { CHECKOUT, IMAGE, ProductionCluster } from "../../support/machines/production-cluster.js";
import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { alertsIn } from "../../support/problems/receiver.js";
import { notYet, until } from "../../support/until.js";

const { test } = unlessMissing(missingForMachines);
const RECEIVED = "/root/received.jsonl";
const CLOCK = `NODE_OPTIONS=--import=${join(ROOT, "test/support/nemesis/clock.mjs")}`;
const OFFSET = "CLOCK_OFFSET_FILE=/root/clock-offset";
const BACKUPS = "/var/lib/steppe/backups";
const DROP_VXLAN = "INPUT -p udp --dport 4649 -j DROP";
const CERTIFICATE_FILES = ["global-server-nomad.pem", "global-server-nomad-key.pem"];
let cluster: ProductionCluster;
let [first, second, third, node]: Machine[] = [];

const job = (name: string, script: string, group = ""): string => `job "${name}" {
  group "app" {
    ${group}
    ephemeral_disk {
      size = 110
    }
    update {
      min_healthy_time = "1s"
    }
    migrate {
      min_healthy_time = "1s"
    }
    task "app" {
      driver      = "docker"
      kill_signal = "SIGKILL"
      config {
        image = "${IMAGE}"
        args  = ["sh", "-c", "${script}"]
      }
    }
  }
}`;

const network = (mode: string, service: string): string => `
    network {
      mode = "${mode}"
      port "http" {
        to = 80
      }
    }
    service {
      provider = "nomad"
      port     = "http"
      ${service}
    }`;

/** Its check fails for the first seconds of each allocation. */
const web = (version: number): string =>
  job(
    "web",
    `cd /local; echo ${version} >index.html; sleep 4; exec httpd -f`,
    `count = 2 ${network("cluster", 'check {\n type = "http"\n path = "/"\n interval = "2s"\n timeout = "2s"\n }')}`,
  );

const listed = async (): Promise<string[]> =>
  (await cluster.request<ProblemList>("/v1/problems")).Problems.map(({ ID }) => ID);

/** The requests that the receivers on all servers have got. */
async function received(): Promise<{ atMs: number; path: string; body: string }[]> {
  const files = await Promise.all(cluster.servers.map((server) => server.type(`cat ${RECEIVED}`)));
  return files.flatMap((file) => file.split("\n").slice(0, -1)).map((line) => JSON.parse(line) as never);
}

const alerts = async (): Promise<{ atMs: number; line: string }[]> =>
  (await received()).flatMap(({ atMs, body }) => alertsIn(body).map((line) => ({ atMs, line })));

/** Like `until`, for waits of minutes, in which frequent commands would load the machines. */
const untilSlowly = <T>(check: () => Promise<T>, what: string) =>
  until(() => new Promise((resolve) => setTimeout(resolve, 2000)).then(check), what);

const untilWell = () =>
  untilSlowly(async () => {
    const ids = await listed();
    return ids.length === 0 || notYet(ids.join(", "));
  }, "an empty list");

const health = (): Promise<string> => cluster.desk.type("steppe cluster health || echo exit $?");

async function installCertificate(server: Machine, directory: string): Promise<void> {
  for (const file of CERTIFICATE_FILES)
    await cluster.desk.copyTo(server, `${directory}/${file}`, `/etc/steppe/${file}`);
  await server.type("systemctl reload steppe");
}

beforeAll(async () => {
  if (missingForMachines) return;
  const configuration = 'server {\n snapshots {\n interval = "30s"\n retain = 2\n }\n}\n';
  cluster = await ProductionCluster.start({ configuration, diskMB: 1200 });
  [first, second, third] = cluster.servers;
  node = await cluster.addNode();
  const receiver = `${process.execPath} ${join(ROOT, "test/support/problems/logging-receiver.mjs")} 9000 ${RECEIVED}`;
  for (const server of cluster.servers) await server.type(`touch ${RECEIVED}; systemd-run ${receiver}`);
  await second.type(`printf '%s\\n' ${CLOCK} ${OFFSET} >>/etc/default/steppe`);
  // A certificate for a year that was made 355 days ago.
  await cluster.desk.type(`echo -${355 * 86_400_000} >/root/clock-offset
    ${CLOCK} ${OFFSET} steppe tls cert create -server -additional-ipaddress 10.0.0.1
    mkdir old; mv ${CERTIFICATE_FILES.join(" ")} old`);
  await cluster.desk.type("steppe operator recovery-key create recovery.key");
  const urls = "-webhook http://127.0.0.1:9000/hook -heartbeat http://127.0.0.1:9000/beat -format ntfy";
  await cluster.desk.type(`steppe setup alerts ${urls}`);
});

afterAll(() => cluster?.destroy());

test("a good release, a rolling upgrade and a drain send nothing", async () => {
  for (const version of [1, 2]) await cluster.desk.type("steppe job run -", web(version));
  for (const machine of cluster.nodes) {
    await cluster.install(machine, CHECKOUT);
    await cluster.waitUntilHealthy();
  }
  const [{ NodeID }] = (
    await cluster.request<{ NodeID: string; ClientStatus: string }[]>("/v1/job/web/allocations")
  ).filter(({ ClientStatus }) => ClientStatus === "running");
  await cluster.desk.type(`steppe node drain -enable -yes ${NodeID}; steppe node eligibility -enable ${NodeID}`);
  await untilWell();
  expect(await health()).toBe("No problems.\n");
  // The next test also shows that nothing of this is sent later.
  expect(await alerts()).toEqual([]);
});

interface Fault {
  readonly id: string;
  readonly says: RegExp;
  readonly cause: () => Promise<unknown>;
  readonly mend: () => Promise<unknown>;
}

/** Pins a job to the first server, which keeps working. */
const ON_FIRST = 'constraint {\n attribute = "${node.unique.name}"\n value = "server-1"\n }\n';
const stop = (name: string) => () => cluster.desk.type(`steppe job stop -detach ${name}`);

const FAULTS: Fault[] = [
  {
    id: "server/server-3",
    says: /Server server-3 does not respond: if one more fails, the region stops/,
    cause: () => third.type("systemctl stop steppe"),
    mend: () => third.type("systemctl start steppe"),
  },
  {
    id: "node/node-1",
    says: /Node node-1 (is down|has stopped sending heartbeats)/,
    cause: () => node.powerOff(),
    mend: () => node.powerOn(),
  },
  {
    id: "disk/server-2",
    says: /The disk of server-2 is nearly full/,
    cause: () => second.type("cd /var/lib/steppe; fallocate -l $(($(df -m --output=avail . | tail -1) - 150))M filler"),
    mend: () => second.type("rm /var/lib/steppe/filler"),
  },
  {
    id: "network",
    says: /no packets between server-1 and server-2/,
    cause: () => second.type(`iptables -I ${DROP_VXLAN}`),
    mend: () => second.type(`iptables -D ${DROP_VXLAN}`),
  },
  {
    id: "certificate/server-1",
    says: /The certificate of server-1 expires at/,
    cause: () => installCertificate(first, "old"),
    mend: () => installCertificate(first, "server-1"),
  },
  {
    id: "clock/server-2",
    says: /The clock of server-2 is (39|40) seconds ahead/,
    cause: () => second.type("echo 40000 >/root/clock-offset"),
    mend: () => second.type("echo 0 >/root/clock-offset"),
  },
  {
    id: "snapshot/server-1",
    says: /Server server-1 cannot save snapshots/,
    cause: () => first.type(`mount --bind -o ro ${BACKUPS} ${BACKUPS}`),
    mend: () => first.type(`umount ${BACKUPS}`),
  },
  {
    id: "job/default/crash",
    says: /Job crash (is crashing|has a failed allocation) \(0 of 1 healthy\)/,
    cause: () => cluster.runJob(job("crash", "exit 3", ON_FIRST)),
    mend: () => cluster.runJob(job("crash", "sleep 1d", ON_FIRST)),
  },
  {
    id: "domain/default/shop.example.com",
    says: /shop.example.com is not served/,
    cause: () => cluster.runJob(job("shop", "sleep 1d", ON_FIRST + network("bridge", 'https = ["shop.example.com"]'))),
    mend: stop("shop"),
  },
];

test("each kind of problem is listed within a minute, sent once within three, and ended when it is mended", async () => {
  // With two servers left, the first is the leader, so that its clock decides between the two.
  await cluster.desk.type("steppe job stop -purge web");
  if ((await cluster.leader()) !== first)
    await cluster.desk.type("steppe operator raft transfer-leadership -peer-address 10.0.0.1:4647");
  await cluster.runJob(job("member", "sleep 1d", `${ON_FIRST} network {\n mode = "cluster"\n }`));
  const startMs = Date.now();
  const causedMs = new Map<string, number>();
  for (const { id, cause } of FAULTS) {
    causedMs.set(id, Date.now());
    await cause();
  }
  const listedMs = new Map<string, number>();
  await untilSlowly(async () => {
    for (const id of await listed()) if (!listedMs.has(id)) listedMs.set(id, Date.now());
    return FAULTS.every(({ id }) => listedMs.has(id)) || notYet([...listedMs.keys()].join(", "));
  }, "all problems to be listed");
  // The job is not listed in the moment in which its task runs after the first restart.
  const printed = await untilSlowly(async () => {
    const text = await health();
    return text.endsWith(`\n${FAULTS.length} problems.\nexit 2\n`) ? text : notYet(text);
  }, "the command to print them all");

  const allSent = (label: RegExp) => async () => {
    const lines = (await alerts()).filter(({ line }) => label.test(line));
    return FAULTS.every(({ says }) => lines.some(({ line }) => says.test(line)))
      ? lines
      : notYet(JSON.stringify(lines));
  };
  const sent = await untilSlowly(allSent(/^(CRITICAL|WARNING)/), "all alerts");
  const mendedMs = Date.now();
  for (const { mend } of FAULTS) await mend();
  await untilWell();
  const ended = await untilSlowly(allSent(/^ENDED/), "all ends");

  const seconds = (ms = NaN, fromMs = NaN): number => Math.round((ms - fromMs) / 1000);
  const times = FAULTS.map(({ id, says }) => ({
    id,
    listed: seconds(listedMs.get(id), causedMs.get(id)),
    sent: seconds(sent.find(({ line }) => says.test(line))?.atMs, causedMs.get(id)),
    ended: seconds(ended.find(({ line }) => says.test(line))?.atMs, mendedMs),
  }));
  const messages = (await received()).filter(({ path }) => path === "/hook").map(({ body }) => body);
  process.stdout.write(`${printed}\n${messages.join("\n\n")}\n${times.map((row) => JSON.stringify(row)).join("\n")}\n`);
  expect(times.filter((row) => !(row.listed <= 60 && row.sent <= 180))).toEqual([]);
  const all = await alerts();
  expect(all.filter(({ line }) => !line.startsWith("NOW"))).toHaveLength(2 * FAULTS.length);
  expect(all.filter(({ atMs }) => atMs < startMs + 120_000)).toEqual([]);
});

test("a server without a leader lists and sends that, and the heartbeat stops", async () => {
  expect(await listed()).toEqual([]);
  const before = (await alerts()).length;
  const startMs = Date.now();
  await Promise.all([second, third].map((server) => server.type("systemctl stop steppe")));
  await untilSlowly(async () => (await listed()).includes("quorum"), "the lost quorum to be listed");
  const lostMs = Date.now();
  expect(lostMs - startMs).toBeLessThan(60_000);
  expect(await health()).toMatch(/server-1 has no leader[^]*exit 2/);
  const about = (label: string) => async () =>
    (await alerts()).find(({ line }) => line.startsWith(`${label}: Server server-1 has no leader, and reaches 1 of 3`));
  const { atMs } = await untilSlowly(about("CRITICAL"), "the alert");
  expect(atMs - startMs).toBeLessThan(180_000);
  const beatsMs = (await received()).filter(({ path }) => path === "/beat").map((beat) => beat.atMs);
  expect(beatsMs.filter((ms) => ms > lostMs)).toEqual([]);
  expect(Math.max(...beatsMs)).toBeGreaterThan(startMs - 70_000);

  // The end is sent although the server that sent the alert restarts.
  await Promise.all(cluster.servers.map((server) => cluster.restartAgent(server)));
  await untilSlowly(about("ENDED"), "the end");
  await untilWell();
  expect(await alerts()).toHaveLength(before + 2);
});
