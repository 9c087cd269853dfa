// `steppe migrate` at size, under kills, and under calls, against a real Nomad and Consul with ACLs.
import { readFileSync } from "node:fs";
import { loadavg } from "node:os";

import { expect, test } from "@jest/globals";
import { seededRandom, sleep, systemClock } from "@steppe/shared";

import { mapConcurrently } from "../../../packages/migrate/src/clusters.js";
import { Processes } from "../../support/processes/processes.js";
import { launchesOf, serviceJob, startCalls } from "../../support/peers/migration/calls.js";
import * as move from "../../support/peers/migration/clusters.js";
import {
  countsOf,
  deployed,
  migrate,
  mockJob,
  startMigrate,
  withoutIndexes,
  write,
} from "../../support/peers/migration/clusters.js";
import { Target } from "../../support/peers/target.js";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";
import { SEED } from "../../support/search.js";
import { until } from "../../support/until.js";

const HOUR_MS = 3_600_000;
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, n) => from + n);
const namespaceOf = (n: number): string => `team-${n % 3}`;
const print = (text: string) => process.stderr.write(`${text}; load ${loadavg()[0]?.toFixed(1)}\n`);

/** One unit is 200 jobs of 5 versions, 500 variables, 40 tokens and 2,000 keys. */
async function fill(nomad: Target, consul: Target, from: number, to: number): Promise<void> {
  const each = (count: number, work: (n: number) => Promise<unknown>) =>
    mapConcurrently(range(from * count, to * count), work);
  for (const Name of range(0, 3).map(namespaceOf)) await write(nomad, `PUT /v1/namespace/${Name}`, { Name });
  await write(nomad, "PUT /v1/acl/policy/read", { Name: "read", Rules: 'namespace "*" { policy = "read" }' });
  await each(200, async (n) => {
    for (const version of range(0, 5)) {
      const Job = mockJob(`job-${n}`, {}, { Namespace: namespaceOf(n), Meta: { version: `${version}` } });
      await write(nomad, "PUT /v1/jobs", { Job, Submission: { Source: `# ${n} ${version}`, Format: "hcl2" } });
    }
  });
  await each(500, (n) => write(nomad, `PUT /v1/var/v/${n}?namespace=${namespaceOf(n)}`, { Items: { n: `${n}` } }));
  await each(40, (n) => write(nomad, "PUT /v1/acl/token", { Name: `${n}`, Type: "client", Policies: ["read"] }));
  await each(40, (n) => {
    const set = (key: number) => ({ KV: { Verb: "set", Key: `k/${key}`, Value: btoa(`${key}`), Flags: key } });
    return write(consul, "PUT /v1/txn", range(n * 50, n * 50 + 50).map(set));
  });
}

/** Everything that `fill` wrote, as a cluster returns it. */
async function contentOf(nomad: Target, consul: Target, prefix: string) {
  const each = async (list: string, path: (row) => string) =>
    mapConcurrently(await nomad.json(`GET /v1/${list}`), (row) => nomad.json(`GET /v1/${path(row)}`));
  const histories = await each("jobs?namespace=*", ({ ID, Namespace }) => `job/${ID}/versions?namespace=${Namespace}`);
  const tokens = await each("acl/tokens", ({ AccessorID }) => `acl/token/${AccessorID}`);
  const byID = (key: string) => (a, b) => (a[key] < b[key] ? -1 : 1);
  const variables = await each("vars?namespace=*", ({ Path, Namespace }) => `var/${Path}?namespace=${Namespace}`);
  const content = {
    jobs: histories.map(({ Versions }) => Versions),
    files: await each(
      "jobs?namespace=*",
      ({ ID, Namespace }) => `job/${ID}/submission?namespace=${Namespace}&version=2`,
    ),
    variables: variables.sort(byID("Path")),
    tokens: tokens.filter(({ Policies }) => Policies?.length).sort(byID("AccessorID")),
    keys: await consul.json(`GET ${prefix}/v1/kv/?recurse`),
  };
  return withoutIndexes(content, "Stop", "Status", "StatusDescription");
}

/** A server in a process of its own, so that its processor time can be read. */
async function startServer() {
  const cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }], {
    config: { acl: { enabled: true } },
  });
  cluster.startAll();
  const here = new Target(`http://${cluster.agent("s").http}`, () => cluster.dispose());
  here.token = (await until(() => here.json("PUT /v1/acl/bootstrap"))).SecretID;
  return Object.assign(here, { pid: cluster.pid("s"), [Symbol.asyncDispose]: here.stop });
}

/** The processor seconds of a process itself, or of its children that have ended. */
function processorSeconds(pid: number | undefined, of: "itself" | "children"): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").map(Number);
  return (of === "itself" ? fields[11] + fields[12] : fields[13] + fields[14]) / 100;
}

async function timedCopy(nomad: Target, consul: Target, units: number) {
  await using here = await startServer();
  const used = () => [
    performance.now() / 1000,
    processorSeconds(process.pid, "children"),
    processorSeconds(here.pid, "itself"),
  ];
  const before = used();
  const { code, text } = await migrate({ here, nomad, consul });
  const [seconds, command, server] = used().map((value, at) => Number((value - before[at]).toFixed(1)));
  print(`size ${units}: ${seconds} s; processor: command ${command} s, server ${server} s`);
  expect([code, countsOf(text, "jobs")?.[0], countsOf(text, "keys")?.[0]]).toEqual([0, 200 * units, 2000 * units]);
  const content = await contentOf(here, here, "/consul");
  expect(content).toMatchObject(await contentOf(nomad, consul, ""));
  here.token = content.tokens[0].SecretID;
  expect(await here.json("GET /v1/jobs?namespace=*")).toHaveLength(200 * units);
  return { seconds, content };
}

async function disposable(starting: Promise<Target>) {
  const target = await starting;
  return Object.assign(target, { [Symbol.asyncDispose]: target.stop });
}

unlessMissing(missingPrograms("nomad", "consul", "perl")).describe("steppe migrate", () => {
  test(
    "a copy takes under a minute, survives kills, and grows in proportion",
    async () => {
      // Without schedulers Nomad stores the jobs and runs none.
      await using nomad = await disposable(move.startNomad({ server: { num_schedulers: 0 } }));
      await using consul = await disposable(move.startConsul());
      await until(() => nomad.json("PUT /v1/var/first", { Items: { a: "b" } }));
      await fill(nomad, consul, 0, 1);
      const small = await timedCopy(nomad, consul, 1);
      {
        // Each kill comes after a seeded number of further log entries, so that the kills spread over the whole copy.
        await using here = await startServer();
        const random = seededRandom(SEED);
        const index = async () =>
          Number((await here.request("GET /v1/imports?kind=none")).headers.get("x-nomad-index"));
        const codes = [];
        for (let kill = 0; kill < 10; kill++) {
          const wanted = (await index()) + 1 + Math.floor(random.next() * 5);
          const run = startMigrate({ here, nomad, consul });
          let hasEnded = false;
          const ending = run.ended.then(() => (hasEnded = true));
          while (!hasEnded && (await index()) < wanted) await sleep(systemClock, 2);
          codes.push((await run.stop("SIGKILL")).code);
          await ending;
        }
        print(`runs that were killed before their end: ${codes.filter((code) => code === null).length} of 10`);
        expect(await migrate({ here, nomad, consul })).toMatchObject({ code: 0 });
        expect(await contentOf(here, here, "/consul")).toEqual(small.content);
      }
      await fill(nomad, consul, 1, 10);
      const large = await timedCopy(nomad, consul, 10);
      expect(small.seconds).toBeLessThan(60);
      expect(large.seconds).toBeLessThan(12 * small.seconds);
    },
    HOUR_MS,
  );

  test(
    "ten services move and return, and no call fails",
    async () => {
      await using nomad = await disposable(move.startNomad());
      await using here = await disposable(
        move.startNewCluster({ configuration: { client: { cpu_total_compute: 4000 } } }),
      );
      const services = range(0, 10).map((n) => `service-${n}`);
      for (const id of services) await write(nomad, "PUT /v1/jobs", { Job: serviceJob(id) });
      for (const id of services) await deployed(nomad, id);
      const run = async (...words: string[]) =>
        expect(await migrate({ here, nomad }, ...words)).toMatchObject({ code: 0 });
      await run();
      {
        await using _mirror = await move.startMirror({ here, nomad });
        for (const id of services) await until(async () => (await here.json(`GET /v1/service/${id}`)).length === 2);
        await using calls = startCalls({ nomad, here }, services);
        await run("switch", "-drain", "3s", ...services);
        await run("switch", "-drain", "3s", "-back", ...services);
        const { calls: count, failures } = await calls.stop();
        print(`${count} calls, ${failures.length} failed`);
        expect(failures).toEqual([]);
      }
    },
    HOUR_MS,
  );

  test(
    "a periodic job is never launched on both sides",
    async () => {
      await using nomad = await disposable(move.startNomad());
      await using here = await disposable(move.startNewCluster());
      const run = async (...words: string[]) =>
        expect(await migrate({ here, nomad }, ...words)).toMatchObject({ code: 0 });
      const Job = mockJob("tick", {}, { Type: "batch", Periodic: { Spec: "*/2 * * * * * *" } }, { run_for: "1ms" });
      await write(nomad, "PUT /v1/jobs", { Job });
      await run();
      for (const [side, ...flags] of [[here], [nomad, "-back"], [here], [nomad, "-back"]]) {
        const before = (await launchesOf(side, "tick")).length;
        await run("switch", ...flags, "tick");
        await until(async () => (await launchesOf(side, "tick")).length > before + 1, "two launches");
      }
      const [there, own] = [await launchesOf(nomad, "tick"), await launchesOf(here, "tick")];
      print(`launches: ${there.length} in Nomad, ${own.length} in Steppe`);
      expect(there.filter((time) => own.includes(time))).toEqual([]);
    },
    HOUR_MS,
  );
});
