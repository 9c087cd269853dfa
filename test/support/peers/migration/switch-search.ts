// One seed of the search over switches: a job of some kind is switched back and forth while things go wrong. Each event
// happens at a write of the command, which a proxy holds meanwhile, so that every step and every gap between two is
// hit.
import { expect } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { notYet, until } from "../../until.js";
import type { Target } from "../target.js";
import { migrate, SECOND_NS, startMigrate } from "./clusters.js";
import { startProxy } from "./proxy.js";
import type { SearchedCluster } from "./search-clusters.js";

const KINDS = ["plain", "listed", "static", "canary", "periodic", "parameterized", "system"] as const;
const EVENTS = [
  "kill",
  "kill",
  "interrupt",
  "operator",
  "deploy",
  "deploy",
  "scale",
  "nomad",
  "steppe",
  "copy",
] as const;
/** A switch that nothing disturbs has about this many writes. */
const WRITES = 13;
const FLAGS = ["-drain", "100ms", "-timeout", "4m"];

type Kind = (typeof KINDS)[number];

interface Release {
  readonly version: number;
  readonly count: number;
}

function jobOf(kind: Kind, Namespace: string, port: number, { version, count }: Release) {
  const isParent = kind === "periodic" || kind === "parameterized";
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Env: { V: `${version}` } };
  const Update = {
    MinHealthyTime: SECOND_NS / 10,
    MaxParallel: kind === "system" ? 1 : 3,
    Canary: kind === "canary" ? 1 : 0,
  };
  const group = {
    Name: "g",
    Count: count,
    EphemeralDisk: { SizeMB: 150 },
    Tasks: [{ ...task, Resources: { CPU: 10, MemoryMB: 16 } }],
    ...(!isParent && { Update }),
    ...(kind === "static" && { Networks: [{ ReservedPorts: [{ Label: "http", Value: port }] }] }),
    ...(hasService(kind) && { Services: [{ Name: Namespace, Provider: "nomad" }] }),
  };
  return {
    ID: "job",
    Namespace,
    Datacenters: ["*"],
    TaskGroups: [group],
    Type: isParent ? "batch" : kind === "system" ? "system" : "service",
    ...(kind === "periodic" && { Periodic: { Spec: "0 0 1 1 *" } }),
    ...(kind === "parameterized" && { ParameterizedJob: {} }),
  };
}

const hasService = (kind: Kind) => kind === "listed" || kind === "canary";

/** A team's pipeline. It knows the newest release that was approved, which is the one that must run in the end. */
class Pipeline {
  approved: Release = { version: 0, count: 1 };
  /** Whether the job's latest version in Nomad is one that was rejected. */
  hasRejected = false;
  #versions = 0;
  #work: Promise<unknown> = Promise.resolve();
  #isBusy = false;

  constructor(
    readonly kind: Kind,
    readonly namespace: string,
    readonly port: number,
    readonly log: string[],
  ) {}

  read(api: Target, below: string) {
    return until(async () => {
      const response = await api.request(`GET /v1/job/job${below}?namespace=${this.namespace}`);
      if (!response.ok && response.status !== 404) notYet(await response.text());
      return { value: response.ok ? await response.json() : undefined };
    }).then(({ value }) => value);
  }

  idle() {
    return this.#work;
  }

  /** Resolves when the cluster has accepted the release. The pipeline goes on until its deployment has ended. */
  async deploy(api: Target, rejects: boolean) {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const release = { version: ++this.#versions, count: this.approved.count };
    const register = () =>
      until(() => api.json("PUT /v1/jobs", { Job: jobOf(this.kind, this.namespace, this.port, release) }));
    await register();
    this.log.push(`pipeline: registered ${release.version}`);
    const follow = async () => {
      let status = await this.#deployment(api, rejects);
      // As a pipeline would, it tries again after somebody has stopped the job under its deployment.
      while (status === "cancelled") status = await register().then(() => this.#deployment(api, rejects));
      this.log.push(`pipeline: ${release.version} is ${status}`);
      this.hasRejected = status === "failed";
      if (status === "successful") this.approved = release;
      this.#isBusy = false;
    };
    this.#work = follow();
    // The search awaits it at the end of the round.
    this.#work.catch(() => undefined);
  }

  async #deployment(api: Target, rejects: boolean): Promise<string> {
    if (this.kind === "periodic" || this.kind === "parameterized") return "successful";
    const wanted = `${this.#versions}`;
    return until(async () => {
      const { Versions } = await this.read(api, "/versions");
      const own = Versions.filter((job) => job.TaskGroups[0].Tasks[0].Env.V === wanted);
      if (own.some(({ Stable }) => Stable)) return "successful";
      if (Versions[0].Stop || !own.includes(Versions[0])) return "cancelled";
      const deployment = await this.read(api, "/deployment");
      if (deployment?.JobVersion !== Versions[0].Version || deployment.JobCreateIndex !== Versions[0].CreateIndex) {
        if (this.kind !== "system") return false;
        // A system job that is started again after a stop does not always get a deployment.
        const allocations = await this.read(api, "/allocations");
        const isRunning = allocations.some(
          (one) => one.JobVersion === Versions[0].Version && one.ClientStatus === "running",
        );
        return isRunning && "successful";
      }
      const { DesiredCanaries, HealthyAllocs, Promoted } = deployment.TaskGroups.g;
      if (deployment.Status === "running" && DesiredCanaries > 0 && HealthyAllocs > 0 && !Promoted) {
        const path = `/v1/deployment/${rejects ? "fail" : "promote"}/${deployment.ID}?namespace=${this.namespace}`;
        await api.text(`PUT ${path}`, { DeploymentID: deployment.ID, All: true });
      }
      return ["successful", "failed"].includes(deployment.Status) && deployment.Status;
    }, `the deployment of ${wanted}`);
  }

  async scale(api: Target) {
    if (this.#isBusy || this.hasRejected || !["plain", "listed", "canary"].includes(this.kind)) return;
    this.#isBusy = true;
    const Count = (this.approved.count % 3) + 1;
    const answer = await until(async () => {
      const text = await api.text(`PUT /v1/job/job/scale?namespace=${this.namespace}`, {
        Count,
        Target: { Group: "g" },
      });
      return !/^5/.test(text) && text;
    });
    // A request whose answer was lost in an election may have scaled the job too.
    if ((await this.read(api, ""))?.TaskGroups[0].Count === Count) this.approved = { ...this.approved, count: Count };
    this.log.push(`pipeline: scale to ${Count}: ${answer.slice(0, 60)}`);
    this.#isBusy = false;
  }

  /** What a cluster runs of the job: a version for each allocation, and the number of listed instances. */
  async observe(api: Target) {
    const job = await this.read(api, "");
    const versionOf = ({ TaskGroups }) => Number(TaskGroups[0].Tasks[0].Env.V);
    const isStarted = job?.Stop === false;
    if (job?.Type === "batch") return { isStarted, versions: isStarted ? [versionOf(job)] : [], listed: 0 };
    const live = ((await this.read(api, "/allocations")) ?? []).filter(({ ClientStatus }) =>
      /running|pending/.test(ClientStatus),
    );
    const allocations = await Promise.all(
      live.map(({ ID }) => api.json(`GET /v1/allocation/${ID}?namespace=${this.namespace}`)),
    );
    const listed = ((await this.read(api, "/services")) ?? []).length;
    return { isStarted, versions: allocations.map(({ Job }) => versionOf(Job)), listed };
  }
}

/** Resolves with the events that have happened. @throws with the seed's log */
export async function searchSwitches(seed: number, old: SearchedCluster, own: SearchedCluster): Promise<string[]> {
  const random = seededRandom(seed);
  const below = (limit: number) => Math.floor(random.next() * limit);
  const kind = KINDS[seed % KINDS.length];
  const namespace = `seed-${seed}`;
  const [nomad, here] = [old.api, own.api];
  const log: string[] = [];
  const happened: string[] = [];
  const pipeline = new Pipeline(kind, namespace, 10_000 + (seed % 9000), log);
  const wordsOf = (isBack: boolean, ...more: string[]) => [
    "switch",
    "-namespace",
    namespace,
    ...FLAGS,
    ...(isBack ? ["-back"] : []),
    ...more,
    "job",
  ];
  const logged = async (words: string[], ending: ReturnType<typeof migrate>) => {
    const { code, text } = await ending;
    log.push(`$ migrate ${words.join(" ")}\n${words.length > 0 ? text : ""}(exit ${code})`);
    return { code, text };
  };
  const run = (...words: string[]) => logged(words, migrate({ here, nomad }, ...words));

  async function round(isBack: boolean) {
    const plan = Array.from({ length: 1 + below(3) }, () => ({
      at: below(2 * WRITES),
      event: EVENTS[below(EVENTS.length)],
      coin: below(2) === 0,
    }));
    const others: Promise<unknown>[] = [];
    const act = {
      kill: () => command.stop("SIGKILL"),
      interrupt: () => void command.stop("SIGINT"),
      operator: (coin: boolean) => void others.push(run(...wordsOf(coin))),
      copy: () => run(),
      deploy: (coin: boolean) => pipeline.deploy(nomad, coin),
      scale: () => pipeline.scale(nomad),
      nomad: () => old.killLeader(),
      steppe: () => own.killLeader(),
    };
    let writes = 0;
    const onWrite = async (method: string, url: string) => {
      if (method === "GET" || /lock-renew|\/plan/.test(url)) return;
      const now = writes++;
      for (const { event, coin } of plan.filter(({ at }) => at === now)) {
        log.push(`event at ${now}: ${event}`);
        happened.push(event);
        const acting = Promise.resolve(act[event](coin));
        others.push(acting);
        await acting.catch(() => undefined);
      }
    };
    await using oldProxy = await startProxy(nomad, onWrite, onWrite);
    await using ownProxy = await startProxy(here, onWrite, onWrite);
    const words = wordsOf(isBack, ...(kind === "system" && below(2) === 0 ? ["-stop-first"] : []));
    const command = startMigrate({ here: ownProxy, nomad: oldProxy }, ...words);
    await logged(words, command.ended);
    // The response to a killed command's last write can still arrive. An event then would outlast the round.
    plan.length = 0;
    while (others.length > 0) await others.shift();
    await pipeline.idle();
  }

  try {
    await until(() => nomad.text("PUT /v1/namespace", { Name: namespace }).then((text) => text.startsWith("200")));
    await pipeline.deploy(nomad, false);
    await pipeline.idle();
    await until(async () => (await run()).code !== 1, "the copy");
    for (let left = 1 + below(3), isBack = false; left > 0; left--, isBack = below(2) === 0) await round(isBack);

    const flags = [
      ...(pipeline.hasRejected ? ["-use-version", "stable"] : []),
      ...(kind === "system" ? ["-stop-first"] : []),
    ];
    const [inNomad, inSteppe] = [await pipeline.read(nomad, ""), await pipeline.read(here, "")];
    const [collects, deploysHere, isBack] = [below(3) === 0, below(3) === 0, below(2) === 0];
    const isSwitched =
      inNomad.Stop &&
      !inSteppe.Stop &&
      (
        await until(async () => {
          const { code, text } = await migrate({ here, nomad }, "status", "-json", "-namespace", namespace);
          return code === 0 && JSON.parse(text)[0];
        })
      ).Switch === "";
    if (isSwitched && collects) {
      happened.push("collection");
      await until(() => nomad.json(`DELETE /v1/job/job?purge=true&namespace=${namespace}`));
    }
    if (isSwitched && deploysHere) {
      happened.push("deploy here");
      await pipeline.deploy(here, false);
      await pipeline.idle();
    }
    let last = await run(...wordsOf(isBack, ...flags));
    // Nomad fails an allocation that starts just as another seed kills its leader. The switch then undoes itself.
    if (/has failed in Nomad: .*rpc error.*left running in Steppe/.test(last.text))
      last = await run(...wordsOf(isBack, ...flags));
    expect(last).toMatchObject({ code: 0 });

    const { version, count } = pipeline.approved;
    const versions = Array(count).fill(version);
    const wanted = [
      { isStarted: true, versions, listed: hasService(kind) ? count : 0 },
      { isStarted: false, versions: [], listed: 0 },
    ];
    await until(
      async () => {
        const seen = JSON.stringify(
          await Promise.all((isBack ? [nomad, here] : [here, nomad]).map((api) => pipeline.observe(api))),
        );
        return seen === JSON.stringify(wanted) || notYet(`${seen} in place of ${JSON.stringify(wanted)}`);
      },
      "the job on exactly one side",
      90_000,
    );
    return happened;
  } catch (error) {
    throw new Error(`seed ${seed}, a ${kind} job: ${error.message}\n${log.join("\n")}`, { cause: error });
  } finally {
    for (const api of [nomad, here])
      await until(async () => !/^5/.test(await api.text(`DELETE /v1/job/job?purge=true&namespace=${namespace}`)));
  }
}
