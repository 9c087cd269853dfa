import { type AllocationStub, call, type Cluster } from "./cluster.js";
import { buildJob, type JobKind, type JobOptions, runsOnEveryNode } from "./jobs.js";

interface Deployment {
  readonly ID: string;
  readonly Status: string;
  readonly JobVersion: number;
  readonly TaskGroups: Record<string, { DesiredTotal: number; DesiredCanaries: number; Promoted: boolean }>;
}

interface Job {
  readonly Version: number;
  readonly Status: string;
  readonly TaskGroups: { Tasks: { Env: { RELEASE: string } }[] }[];
}

const isAlive = ({ ClientStatus }: AllocationStub): boolean => ["pending", "running", "unknown"].includes(ClientStatus);

/** The job of one cell: what an operator can do to it, and what the operator sees. */
export class Subject {
  readonly kind: JobKind;
  readonly #cluster: Cluster;
  readonly #id: string;
  readonly #options: JobOptions;
  /** The job that has the allocations: the child, if there is one. */
  #workerID: string;
  readonly #releases = new Map<number, string>();
  readonly #seen = new Set<string>();
  #beforeEvent: ReadonlySet<string> = new Set();
  #refused = false;

  constructor(cluster: Cluster, id: string, kind: JobKind, options: JobOptions) {
    this.#cluster = cluster;
    this.#id = this.#workerID = id;
    this.kind = kind;
    this.#options = options;
  }

  /** Registers a release. The first one of a periodic or parameterized job is also launched. */
  async run(release: string): Promise<void> {
    await call(this.#cluster, "PUT /v1/jobs", { Job: buildJob(this.#id, this.kind, this.#options, release) });
    if (!this.kind.launch || this.#workerID !== this.#id) return;
    const path = this.kind.launch === "periodic" ? "periodic/force" : "dispatch";
    const { EvalID } = await call<{ EvalID: string }>(this.#cluster, `PUT /v1/job/${this.#id}/${path}`, {});
    this.#workerID = (await call<{ JobID: string }>(this.#cluster, `GET /v1/evaluation/${EvalID}`)).JobID;
  }

  async stop(): Promise<void> {
    await call(this.#cluster, `DELETE ${this.#workerPath}`);
  }

  scale(Count: number): Promise<void> {
    return this.#attempt(`PUT /v1/job/${this.#id}/scale`, { Count, Target: { Group: "g" } });
  }

  async rebalance(): Promise<void> {
    const { Moves } = await call<{ Moves: unknown[] }>(this.#cluster, `GET /v1/jobs/rebalance?job=${this.#workerID}`);
    if (Moves.length > 0) await this.#attempt("PUT /v1/jobs/rebalance", { Moves });
  }

  revert(): Promise<void> {
    return this.#attempt(`PUT /v1/job/${this.#id}/revert`, { JobID: this.#id, JobVersion: 0 });
  }

  /** Periodic and parameterized jobs refuse this, and so do collected ones. */
  async evaluate(): Promise<void> {
    await this.#cluster.request(`PUT ${this.#workerPath}/evaluate`, { JobID: this.#workerID });
  }

  /** Stops the newest allocation with the first name, on `n1` if there is one. */
  async stopAllocation(query = ""): Promise<void> {
    const [first] = (await this.#allocations()).sort(
      (a, b) => a.Name.localeCompare(b.Name) || a.NodeName.localeCompare(b.NodeName) || b.CreateIndex - a.CreateIndex,
    );
    await this.#attempt(`PUT /v1/allocation/${first?.ID}/stop${query}`, {});
  }

  /** Writes the variable that the task waits for. */
  async release(): Promise<void> {
    if (this.#options.waits) await call(this.#cluster, `PUT /v1/var/${this.#id}`, { Items: { a: "a" } });
  }

  /** Marks the running allocations of a running deployment as healthy. False if there were none. */
  async markHealthy(): Promise<boolean> {
    const deployment = await this.#deployment();
    if (deployment?.Status !== "running") return false;
    const ids = (await call<AllocationStub[]>(this.#cluster, `GET /v1/deployment/allocations/${deployment.ID}`))
      .filter((one) => one.ClientStatus === "running" && one.DesiredStatus === "run" && !one.DeploymentStatus?.Healthy)
      .map(({ ID }) => ID);
    if (ids.length === 0) return false;
    const body = { DeploymentID: deployment.ID, HealthyAllocationIDs: ids };
    await call(this.#cluster, `PUT /v1/deployment/allocation-health/${deployment.ID}`, body);
    return true;
  }

  /** False if there is nothing to promote, or the promotion is refused. */
  async promote(): Promise<boolean> {
    const deployment = await this.#deployment();
    const group = deployment?.TaskGroups["g"];
    if (deployment?.Status !== "running" || !group?.DesiredCanaries || group.Promoted) return false;
    const body = { DeploymentID: deployment.ID, All: true };
    return (await this.#cluster.request(`PUT /v1/deployment/promote/${deployment.ID}`, body)).json !== undefined;
  }

  /** Allocations that appear after this call count as new. */
  async beginEvent(): Promise<void> {
    await this.#allocations();
    this.#beforeEvent = new Set(this.#seen);
  }

  /** The job in one line, without IDs, times or version numbers. outcomes.txt explains the notation. */
  async describe(): Promise<string> {
    const { json: job } = await this.#cluster.request<Job>(`GET ${this.#workerPath}`);
    if (!job) return "collected";
    const alive: string[] = [];
    for (const alloc of (await this.#allocations()).filter(isAlive)) alive.push(await this.#describeAllocation(alloc));
    const made = this.#seen.size - this.#beforeEvent.size;
    const deployment = await this.#deployment();
    // Nomad keeps changing the total of a system job's deployment after its end.
    const total = deployment?.Status === "running" ? `/${deployment.TaskGroups["g"]?.DesiredTotal}` : "";
    const parts = [
      this.#refused && "refused",
      alive.sort().join(" ") || (job.Status === "dead" ? "dead" : "none"),
      made > 0 && `${made} new`,
      deployment && `${await this.#releaseOf(deployment.JobVersion)} ${deployment.Status}${total}`,
    ];
    this.#refused = false;
    return parts.filter(Boolean).join(", ");
  }

  async #describeAllocation(alloc: AllocationStub): Promise<string> {
    const place = runsOnEveryNode(this.kind) ? `@${alloc.NodeName}` : /(\d+)\]$/.exec(alloc.Name)?.[1];
    return [
      await this.#releaseOf(alloc.JobVersion),
      place,
      this.#beforeEvent.has(alloc.ID) ? "" : "+",
      alloc.DeploymentStatus?.Canary ? ":canary" : "",
      alloc.ClientStatus === "running" ? "" : `:${alloc.ClientStatus}`,
      alloc.DesiredStatus === "run" ? "" : ":stopping",
    ].join("");
  }

  async #releaseOf(version: number): Promise<string | undefined> {
    if (!this.#releases.has(version)) {
      const { Versions } = await call<{ Versions: Job[] }>(this.#cluster, `GET ${this.#workerPath}/versions`);
      for (const job of Versions) this.#releases.set(job.Version, job.TaskGroups[0]?.Tasks[0]?.Env.RELEASE ?? "");
    }
    return this.#releases.get(version);
  }

  get #workerPath(): string {
    return `/v1/job/${encodeURIComponent(this.#workerID)}`;
  }

  async #allocations(): Promise<AllocationStub[]> {
    const allocs = await call<AllocationStub[]>(this.#cluster, `GET ${this.#workerPath}/allocations`);
    for (const { ID } of allocs) this.#seen.add(ID);
    return allocs;
  }

  async #deployment(): Promise<Deployment | null> {
    if (this.kind.type !== "service" && this.kind.type !== "system") return null;
    return call<Deployment | null>(this.#cluster, `GET ${this.#workerPath}/deployment`);
  }

  /** A request whose refusal is part of the outcome. */
  async #attempt(line: string, body: object): Promise<void> {
    if ((await this.#cluster.request(line, body)).json === undefined) this.#refused = true;
  }
}
