import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { webInterface } from "../../../packages/agent/src/apis/web-interface.js";

const JOBS = 5000;
const ALLOCATIONS = 20_000;
const NODES = 200;
/** The job that has all allocations. */
export const BIG_JOB = "job-0000";

/**
 * The answers of an agent whose cluster has 5,000 jobs and 20,000 allocations, for measuring the page that shows them: a real cluster of
 * that size costs minutes to fill, and what it does meanwhile would be measured too. The page, its policy and its worker are the real ones.
 */
export class LargeCluster {
  readonly #jobs = Array.from({ length: JOBS }, (_, at) => jobStub(at));
  readonly #allocations = Array.from({ length: ALLOCATIONS }, (_, at) => allocationStub(at));
  readonly #streams = new Set<ServerResponse>();
  readonly #server: Server;
  #index = 100;
  /** What the API has sent, without the page itself and the stream of events. */
  sentBytes = 0;

  private constructor() {
    const page = webInterface()["/ui"];
    this.#server = createServer((request, response) => {
      const path = (request.url ?? "/").replace(/\?.*$/s, "");
      if (path.startsWith("/ui")) {
        request.url = path.slice("/ui".length) || "/";
        page?.(request, response);
      } else this.#answer(path, request, response);
    });
  }

  static async start(): Promise<LargeCluster> {
    const cluster = new LargeCluster();
    await new Promise<void>((resolve) => cluster.#server.listen(0, "127.0.0.1", resolve));
    return cluster;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/ui`;
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  /** One allocation of a job is another one's turn, and the cluster says so. */
  changeJob(at: number, running: number): void {
    const job = this.#jobs[at] as ReturnType<typeof jobStub>;
    const summary = { ...job.JobSummary, Summary: { g: { ...job.JobSummary.Summary.g, Running: running } } };
    this.#jobs[at] = { ...job, JobSummary: { ...summary, ModifyIndex: ++this.#index } };
    this.#tell("Job", job.ID);
  }

  changeAllocation(at: number, status: string): void {
    const allocation = this.#allocations[at] as ReturnType<typeof allocationStub>;
    this.#allocations[at] = { ...allocation, ClientStatus: status, ModifyIndex: ++this.#index };
    this.#tell("Allocation", allocation.ID);
  }

  #tell(Topic: string, Key: string): void {
    const event = { Topic, Type: `${Topic}Updated`, Key, Namespace: "default", FilterKeys: [BIG_JOB], Payload: {} };
    const line = `${JSON.stringify({ Index: this.#index, Events: [{ ...event, Index: this.#index }] })}\n`;
    for (const stream of this.#streams) stream.write(line);
  }

  #answer(path: string, request: IncomingMessage, response: ServerResponse): void {
    if (path === "/v1/event/stream") return this.#stream(request, response);
    const query = new URL(request.url ?? "", "http://localhost").searchParams;
    const index = query.has("changes") ? Number(query.get("index") ?? 0) : 0;
    // The page of one job asks for that one only.
    const wanted = /ID == "([^"]+)"/.exec(query.get("filter") ?? "")?.[1];
    const only = <Row extends { ID: string }>(rows: readonly Row[]): readonly Row[] =>
      wanted === undefined ? rows : rows.filter(({ ID }) => ID === wanted);
    const answers: Readonly<Record<string, unknown>> = {
      "/v1/jobs/statuses": only(this.#jobs),
      "/v1/allocations": only(this.#allocations),
      "/v1/nodes": [],
      "/v1/regions": ["global"],
      "/v1/namespaces": [{ Name: "default" }],
      [`/v1/job/${BIG_JOB}`]: { ID: BIG_JOB, Name: BIG_JOB, Namespace: "default", Type: "service", Status: "running" },
      [`/v1/job/${BIG_JOB}/allocations`]: this.#allocations,
    };
    // A blocking query of what does not change waits until the page goes.
    if (index === 0 && query.has("index")) return;
    const known = Object.hasOwn(answers, path);
    response.writeHead(known ? 200 : 404, {
      "Content-Type": index === 0 ? "application/json" : "application/vnd.steppe.changes+json",
      "X-Nomad-Index": String(this.#index),
    });
    const value = answers[path];
    const news = (): object => ({ Written: (value as Listed[]).filter((row) => indexOf(row) > index), Removed: [] });
    const answer = known ? JSON.stringify(index === 0 ? value : news()) : "not here";
    this.sentBytes += answer.length;
    response.end(answer);
  }

  #stream(request: IncomingMessage, response: ServerResponse): void {
    response.writeHead(200, { "Content-Type": "application/json" });
    response.write("{}\n");
    this.#streams.add(response);
    const sign = setInterval(() => response.write("{}\n"), 5000);
    request.on("close", () => {
      clearInterval(sign);
      this.#streams.delete(response);
    });
  }
}

interface Listed {
  readonly ModifyIndex: number;
  readonly JobSummary?: { readonly ModifyIndex: number };
}

const indexOf = ({ ModifyIndex, JobSummary }: Listed): number => Math.max(ModifyIndex, JobSummary?.ModifyIndex ?? 0);

const padded = (at: number, length: number): string => String(at).padStart(length, "0");
const CREATED_NS = 1_790_000_000_000_000_000;

function jobStub(at: number) {
  const ID = `job-${padded(at, 4)}`;
  const counts = { Queued: at % 7, Complete: 0, Failed: at % 11, Running: 4, Starting: 1, Lost: 0, Unknown: 0 };
  return {
    ...{ ID, ParentID: "", Name: ID, Namespace: "default", Datacenters: ["dc1"], NodePool: "default" },
    ...{ Type: at % 3 === 0 ? "batch" : "service", Priority: 50, Stop: false, Status: "running", Periodic: false },
    ...{ ParameterizedJob: false, SubmitTime: 0, CreateIndex: at, ModifyIndex: 50 },
    GroupCountSum: 5000,
    Health: { State: "healthy", Description: "", Restarts: 0, Unhealthy: {}, LastFailure: null },
    JobSummary: { JobID: ID, Namespace: "default", Summary: { g: counts }, Children: null, ModifyIndex: 50 },
  };
}

function allocationStub(at: number) {
  const node = at % NODES;
  return {
    ...{ ID: `${padded(at, 8)}-0000-4000-8000-000000000000`, Name: `${BIG_JOB}.g[${at}]`, Namespace: "default" },
    ...{ NodeID: `${padded(node, 8)}-1111-4000-8000-000000000000`, NodeName: `node-${node}`, JobID: BIG_JOB },
    ...{ JobVersion: 3, TaskGroup: "g", ClientStatus: at % 50 === 0 ? "failed" : "running", DesiredStatus: "run" },
    ...{ CreateTime: CREATED_NS + at * 1e6, ModifyTime: CREATED_NS + at * 1e6, CreateIndex: at, ModifyIndex: 50 },
    AllocatedResources: { Tasks: { t: { Cpu: { CpuShares: 20 }, Memory: { MemoryMB: 16 } } } },
    TaskStates: { t: { State: "running", Failed: false, Restarts: at % 4, Events: [] } },
    DeploymentStatus: { Healthy: true, Canary: false },
  };
}
