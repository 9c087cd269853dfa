import { generateKeyPairSync } from "node:crypto";

import { expect } from "@jest/globals";
import { CSIClaimDriver, LeaderLoops } from "@steppe/leader";
import type { ApiRequest } from "@steppe/pipeline";
import { SERVER_SETTINGS } from "@steppe/server-context";
import { jobKey } from "@steppe/state";
import { type Allocation, type CSIClaimResponse, type Node, terminalStatus } from "@steppe/structs";

import { FakeController, pluginReports } from "../../../../../test/support/csi/fake-controller.js";
import { textResponse } from "../../../../pipeline/src/messages/response.js";
import { ManualClock } from "../../../../shared/test/manual-clock.js";
import { type Answer, secretOf, TestServer, uuid } from "../fixture.js";
import { addWorker } from "../scheduling.js";

export const PASSWORD = "open-sesame";
export const WRITER = "single-node-writer";
const FOREVER_MS = 1e9;

export const capabilities = (...modes: string[]) =>
  modes.map((AccessMode) => ({ AccessMode, AttachmentMode: "file-system" }));

export function userJob(ID: string, request: object = {}, group: object = {}, job: object = {}) {
  const v = { Name: "v", Type: "csi", Source: "data", ...capabilities(WRITER)[0], ...request };
  const Tasks = [{ Name: "t", Driver: "mock_driver" }];
  return { ID, TaskGroups: [{ Name: "g", Volumes: { v }, Update: { MaxParallel: 0 }, Tasks, ...group }], ...job };
}

/** A server with the leader's loops on a manual clock. A hex digit names a node, and the test is its agent. */
export class StorageCluster {
  readonly clock = new ManualClock();
  readonly controller = new FakeController();
  readonly server: TestServer;
  readonly loops: LeaderLoops;
  /** Responses to controller calls wait for this. */
  hold: Promise<void> | undefined;

  constructor(options: { acl?: boolean } = {}) {
    const serve = async (node: Node, request: ApiRequest) => {
      const result = this.controller.respond(request.path, JSON.parse(String(request.body)), node.Name);
      await this.hold;
      return textResponse(200, JSON.stringify(result));
    };
    this.server = new TestServer(this.clock, { ...options, context: { nodeAgents: { serve } } });
    // These tests sign nothing, and a key of full length takes most of a test's time.
    const generateSigningKeys = () => Promise.resolve(generateKeyPairSync("rsa", { modulusLength: 512 }));
    Object.assign(this.server.context.keyring, { generateSigningKeys });
    const context = { ...this.server.context, config: { settings: SERVER_SETTINGS.settle({}) } };
    context.config.settings = { ...context.config.settings, heartbeat_grace: FOREVER_MS };
    this.loops = new LeaderLoops(context, { failoverHeartbeatTTLMs: FOREVER_MS, more: [new CSIClaimDriver(context)] });
    this.loops.start();
  }

  async addNode(name: string, plugin: Parameters<typeof pluginReports>[1] | null = {}): Promise<void> {
    const Attributes = { "kernel.name": "linux", "steppe.features": "csi" };
    await addWorker(this.server, uuid(name), { Attributes, ...(plugin && pluginReports(name, plugin)) });
    await this.pass();
  }

  async setStatus(name: string, Status: string): Promise<void> {
    await this.asNode(uuid(name), "heartbeat", { Status });
    await this.pass();
  }

  pass(ms = 200): Promise<void> {
    return this.clock.pass(ms);
  }

  putVolume(verb: "create" | "register", ID = "data", fields: object = {}): Promise<Answer> {
    const volume = {
      ID,
      PluginID: "disks",
      RequestedCapabilities: capabilities(WRITER),
      Secrets: { password: PASSWORD },
      ...(verb === "register" && { ExternalID: `ext-${ID}` }),
    };
    const path = `/v1/volume/csi/${encodeURIComponent(ID)}${verb === "create" ? "/create" : ""}`;
    return this.server.ask("PUT", path, { Volumes: [{ ...volume, ...fields }] });
  }

  async create(ID = "data", fields: object = {}): Promise<void> {
    expect(await this.putVolume("create", ID, fields)).toMatchObject({ status: 200 });
    await this.pass();
    this.controller.take();
  }

  /** Registers a job, and returns its allocations that are to run. */
  async run(Job: { ID: string }): Promise<Allocation[]> {
    expect(await this.server.ask("PUT", "/v1/jobs", { Job })).toMatchObject({ status: 200 });
    await this.pass();
    return this.live(Job.ID);
  }

  async stop(id: string): Promise<void> {
    await this.server.ask("DELETE", `/v1/job/${id}`);
    await this.pass();
  }

  live(id: string): Allocation[] {
    return this.server.state.byIndex("allocations", "byJob", jobKey("default", id)).filter((a) => !terminalStatus(a));
  }

  /** Why a job would not be placed. */
  async reasons(Job: { ID: string }): Promise<string[]> {
    const { json } = await this.server.ask("PUT", `/v1/job/${Job.ID}/plan`, { Job });
    const failed = (json as { FailedTGAllocs: Record<string, { ConstraintFiltered: object }> | null }).FailedTGAllocs;
    return Object.keys(failed?.["g"]?.ConstraintFiltered ?? {});
  }

  asNode(id: string, path: string, body: object): Promise<Answer> {
    return this.server.ask("PUT", `/v1/node/${id}/${path}`, body, secretOf(id));
  }

  async claim({ ID, NodeID }: Allocation, VolumeID = "data"): Promise<CSIClaimResponse> {
    return (await this.awaiting(this.asNode(NodeID, "csi/claim", { AllocID: ID, VolumeID }))).json as CSIClaimResponse;
  }

  /** Lets time pass until a request that waits for claims has its response. */
  async awaiting(request: Promise<Answer>): Promise<Answer> {
    let answer: Answer | undefined;
    const done = request.then((given) => (answer = given));
    for (let ms = 0; answer === undefined; ms = 5000) await this.pass(ms);
    return await done;
  }

  async release({ ID, NodeID }: Allocation, VolumeID = "data"): Promise<void> {
    expect(await this.asNode(NodeID, "csi/release", { AllocID: ID, VolumeID })).toMatchObject({ status: 200 });
    await this.pass();
  }

  async report({ ID, NodeID }: Allocation, ClientStatus: string): Promise<void> {
    const DeploymentStatus = { Healthy: ClientStatus === "running" };
    await this.asNode(NodeID, "allocations", { Allocs: [{ ID, ClientStatus, DeploymentStatus }] });
    await this.pass();
  }

  /** Runs a job up to the moment at which its one allocation has the volume. */
  async mount(Job: { ID: string }): Promise<Allocation> {
    const [alloc] = await this.run(Job);
    expect(await this.claim(alloc!)).toMatchObject({ Status: "ready" });
    await this.report(alloc!, "running");
    this.controller.take();
    return alloc!;
  }

  steps(): string[] {
    return [...this.server.state.scan("csiClaims")].map(({ Step }) => Step).sort();
  }
}
