import { generateKeyPairSync } from "node:crypto";

import { expect } from "@jest/globals";
import { JobHistory, KeyringManager, LeaderLoops } from "@steppe/leader";
import { LOG_VERSIONS_KEY } from "@steppe/peers";
import { SERVER_SETTINGS } from "@steppe/server-context";
import { jobKey, LOG_VERSION } from "@steppe/state";
import { decode, TaskEventSchema, terminalStatus } from "@steppe/structs";

import { textResponse } from "../../../../pipeline/src/messages/response.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { secretOf, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

export const NODE = uuid("a");
const TASKS = [{ Name: "t", Driver: "mock_driver", Resources: { CPU: 1, MemoryMB: 10 } }];
const GROUP = { Name: "g", Tasks: TASKS, ReschedulePolicy: { Attempts: 0, Unlimited: false } };

export const batchJob = (ID: string, fields = {}) => ({ ID, Type: "batch", TaskGroups: [GROUP], ...fields });
export const parentJob = (ID: string, fields = {}) =>
  batchJob(ID, { ParameterizedJob: { MetaOptional: ["n", "a", "b", "c", "d", "e"] }, ...fields });

/** A server with the leader's loops on a manual clock. The test is the agent of its one node. */
export class HistoryCluster {
  readonly clock = new ManualClock();
  readonly server: TestServer;
  loops: LeaderLoops;
  token = {};
  /** The node's response to a request for a log. */
  readLog = (type: string) => Promise.resolve(textResponse(200, `the ${type} of the task\n`));

  private constructor(acl: boolean) {
    const serve = (_node, request) => this.readLog(request.query.get("type"));
    this.server = new TestServer(this.clock, { acl, context: { nodeAgents: { serve } } });
    const generateSigningKeys = () => Promise.resolve(generateKeyPairSync("rsa", { modulusLength: 512 }));
    Object.assign(this.server.context.keyring, { generateSigningKeys });
  }

  static async start({ acl = false, limits = {}, logVersion = LOG_VERSION } = {}): Promise<HistoryCluster> {
    const cluster = new HistoryCluster(acl);
    const { server } = cluster;
    server.apply("metaSet", { key: "cluster", value: uuid("1") });
    cluster.setLogVersion(logVersion);
    await server.makeRootKey();
    if (acl) cluster.token = { "x-nomad-token": (await cluster.ok("PUT", "/v1/acl/bootstrap")).SecretID };
    await addWorker(server, NODE);
    cluster.elect(limits);
    return cluster;
  }

  setLogVersion(self: number): void {
    this.server.apply("metaSet", { key: LOG_VERSIONS_KEY, value: { self } });
  }

  /** Replaces the loops by those of a new leader, which has these limits. */
  elect(run_history = {}): void {
    const { context } = this.server;
    this.loops?.stop();
    context.config.settings = SERVER_SETTINGS.settle({ heartbeat_grace: "1000h", run_history });
    const more = [new KeyringManager(context)];
    this.loops = new LeaderLoops(context, { failoverHeartbeatTTLMs: 1e10, history: new JobHistory(context), more });
    this.loops.start();
  }

  async ok(method: string, path: string, body?: unknown) {
    const { status, text, json } = await this.server.ask(method, path, body, this.token);
    expect(status === 200 || text).toBe(true);
    return json;
  }

  async register(Job): Promise<void> {
    await this.ok("PUT", "/v1/jobs", { Job });
    await this.clock.pass(10);
  }

  async dispatch(id: string, body = {}, namespace = "default"): Promise<string> {
    const { DispatchedJobID } = await this.ok("PUT", `/v1/job/${id}/dispatch?namespace=${namespace}`, body);
    await this.clock.pass(10);
    return DispatchedJobID;
  }

  /** Reports the job's live allocations, with task events that are a millisecond apart. */
  async report(id: string, ClientStatus: string, events: object[], namespace = "default"): Promise<void> {
    const nowMs = this.clock.nowMs();
    const Events = events.map((event, at) => decode(TaskEventSchema, { Time: (nowMs - 9 + at) * 1e6, ...event }));
    const hasEnded = ClientStatus !== "running";
    const times = {
      StartedAt: new Date(nowMs - 9).toISOString(),
      FinishedAt: hasEnded ? new Date(nowMs).toISOString() : null,
    };
    const t = { State: hasEnded ? "dead" : "running", Failed: ClientStatus === "failed", Events, ...times };
    const live = this.server.state
      .byIndex("allocations", "byJob", jobKey(namespace, id))
      .filter((a) => !terminalStatus(a));
    expect(live).not.toEqual([]);
    const Allocs = live.map(({ ID }) => ({ ID, ClientStatus, TaskStates: { t } }));
    await this.server.ask("PUT", `/v1/node/${NODE}/allocations`, { Allocs }, secretOf(NODE));
    await this.clock.pass(10);
  }

  exit(id: string, ExitCode: number, namespace = "default"): Promise<void> {
    const events = [{ Type: "Started" }, { Type: "Terminated", ExitCode }];
    return this.report(id, ExitCode === 0 ? "complete" : "failed", events, namespace);
  }

  /** Dispatches one run for each exit code, with its position as `n`. */
  async runAll(id: string, exitCodes: number[], namespace = "default"): Promise<void> {
    for (const [n, code] of exitCodes.entries())
      await this.exit(await this.dispatch(id, { Meta: { n: String(n) } }, namespace), code, namespace);
  }

  collect(): Promise<void> {
    return this.loops.garbageCollector.collect(true);
  }

  async finished(id: string, namespace = "default") {
    return (await this.ok("GET", `/v1/job/${id}/runs?namespace=${namespace}`)).Finished;
  }

  output({ JobID, Namespace, ID }, token = this.token) {
    return this.server.get(`/v1/job/${JobID}/runs/output?namespace=${Namespace}&run=${ID}`, token);
  }

  stored() {
    return [...this.server.state.scan("jobRuns")];
  }
}
