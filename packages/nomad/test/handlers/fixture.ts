import { generateKeyPairSync } from "node:crypto";
import { readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

import { endpointEntries } from "@steppe/api";
import { type Clock, seededRandom, SteppeError, systemClock } from "@steppe/shared";
import { type CommandName, encodeCommand, type PayloadOf, type ResultOf, StateStore } from "@steppe/state";
import { type Allocation, canonicalizeJob, decode, type Job, type JobInput, NodeSchema } from "@steppe/structs";

import { EventBroker } from "../../src/events/event-broker.js";
import { checkContract } from "../../../api/test/contract.js";
import {
  exportKey,
  fingerprintOf,
  type GossipKeysResponse,
  gossipErrors,
  type GossipOperation,
  type Member,
  type RaftPeer,
  type ServerHealth,
} from "@steppe/peers";
import { AclSystem, Keyring, NodeIdentities, OidcRequests, type ServerKeys, WorkloadIdentities } from "@steppe/access";
import { type ServerContext, SERVER_SETTINGS } from "@steppe/server-context";
import { handlers } from "../../src/handlers/index.js";
import type { NomadContext } from "../../src/handlers/nomad-context.js";
import { ProblemMonitor } from "../../src/problems/problem-monitor.js";
import { makeRequest, openAccess, Pipeline } from "@steppe/pipeline";
import { Router } from "../../../api/src/router.js";
import { withShared } from "../../../../test/support/prerequisite.js";

const SHARED = fileURLToPath(new URL("../../../../../shared/", import.meta.url));

export interface Recording {
  request: { method: string; url: string; body?: unknown };
  status: number;
  headers: Record<string, string>;
  body: string;
}

export const golden = (name: string): Recording =>
  JSON.parse(readFileSync(`${SHARED}golden/${name}.json`, "utf8")) as Recording;

/** `test`, or a skipped one that says why where the recordings of a real agent are not beside the repository. */
export function goldenTest(name: string, fn: () => Promise<void>): void {
  withShared.test(`${name} (needs ../shared)`, fn);
}

export interface Answer {
  status: number;
  headers: Readonly<Record<string, string>>;
  raw: Buffer;
  text: string;
  json: unknown;
}

const SELF: Member = {
  name: "golden.global",
  id: "60b2eded-6c0b-4b98-8128-521f47f117f3",
  region: "global",
  datacenter: "dc1",
  serfAddress: "127.0.0.1:4648",
  rpcAddress: "127.0.0.1:4647",
  httpAddress: "127.0.0.1:4646",
  build: "0.1.0",
  expect: 1,
  bootstrapped: true,
  incarnation: 1,
  left: false,
  status: "alive",
  lastSeenMs: 0,
};

const PEER: RaftPeer = { id: SELF.id, name: "golden", address: SELF.rpcAddress, voter: true };

const router = new Router(endpointEntries);

/** One server whose log is a call: commands are applied where they are proposed. */
export class TestServer {
  readonly state = new StateStore({ freeze: "deep" });
  readonly heartbeats: string[] = [];
  readonly renewed: string[] = [];
  readonly pipeline: Pipeline;
  collected = 0;
  reloads = 0;
  left = 0;
  peers: RaftPeer[] = [PEER];
  health: ServerHealth[] = [];
  readonly removed: string[] = [];
  /** How many committed entries this server has not applied. */
  behind = 0;
  readonly transferred: string[] = [];
  kinds: readonly string[] = ["batch", "service", "sysbatch", "system"];
  /** What the servers say of their gossip keys, and what they were asked; undefined where there are none. */
  gossip: { readonly answer: GossipKeysResponse; readonly asked: [GossipOperation, string][] } | undefined;

  readonly context: NomadContext;

  /** With `acl`, tokens are needed, as on an agent whose configuration says so. */
  constructor(clock: Clock = systemClock, options: { acl?: boolean; context?: Partial<ServerContext> } = {}) {
    const random = seededRandom(7);
    const unused = () => {
      throw new Error("not in this test");
    };
    const keyring = new Keyring(this.state, memoryKeys());
    const signing = { view: this.state, keyring, clock, random, region: "global", issuer: "", lifetimeMaxMs: 3600e3 };
    const identities = new WorkloadIdentities(signing, { aud: ["vault.io"], ttl: 3600e3, extra_claims: {} });
    const nodeIdentities = new NodeIdentities(signing);
    const context: NomadContext = {
      config: {
        name: "golden",
        id: SELF.id,
        region: "global",
        datacenter: "dc1",
        version: "0.1.0",
        httpAddress: SELF.httpAddress,
        rpcAddress: SELF.rpcAddress,
        settings: SERVER_SETTINGS.settle({}),
        introduction: { enforcement: "none", defaultTTLMs: 5 * 60_000, maxTTLMs: 30 * 60_000 },
        agent: { Region: "global" },
      },
      state: this.state,
      events: new EventBroker({ state: this.state }),
      raft: {
        propose: unused,
        readIndex: () => Promise.resolve(),
        waitApplied: () => Promise.resolve(),
        hasLease: () => true,
        diskStalled: () => false,
        isLeader: () => true,
        leaderId: () => 1,
        leader: () => PEER,
        term: () => 2,
        committedIndex: () => this.state.index + this.behind,
        keptEntries: () => ({ first: 1, last: this.state.index + this.behind }),
        lastContactMs: () => 0,
        onLeadership: () => undefined,
        configuration: () => this.peers,
      },
      acl: {
        enabled: options.acl ?? false,
        minExpirationMs: 60_000,
        maxExpirationMs: 24 * 3600_000,
        authoritativeRegion: "",
        takeBootstrapReset: () => Promise.resolve(0),
      },
      oidcRequests: new OidcRequests(clock),
      keyring,
      acme: { generateKeys: unused, generateCertificateKey: unused, account: unused },
      identities,
      nodeIdentities,
      clock,
      random,
      logger: { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined },
      metrics: {
        increment: () => undefined,
        sample: () => undefined,
        gauge: () => undefined,
        summary: () =>
          Promise.resolve({
            ...{ Timestamp: "", Gauges: [], Points: [], PrecisionGauges: [], Counters: [], Samples: [] },
          }),
        prometheus: () => Promise.resolve(Buffer.from("# none\n")),
      },
      members: { members: () => [SELF], self: () => SELF, conflict: () => undefined },
      duties: {
        timeForLockMs: () => Math.round(this.context.clock.nowMs()),
        renewLock: (namespace, path) => this.renewed.push(`${namespace} ${path}`) > 0,
        heartbeat: (nodeID) => {
          this.heartbeats.push(nodeID);
          return 12_000;
        },
        machineResponds: () => Promise.resolve(false),
        lastCopiesOn: () => [],
        returnNode: (_nodeID, write) => write(),
        collectGarbage: () => {
          this.collected++;
          return Promise.resolve();
        },
        loopErrors: () => ({}),
        schedulerKinds: () => this.kinds,
        setSchedulerKinds: (kinds) => void (this.kinds = kinds),
      },
      operations: {
        removePeer: (id) => Promise.resolve(void this.removed.push(id)),
        transferLeadership: (id) => Promise.resolve(void this.transferred.push(id)),
        serverHealth: () => this.health,
        forwardToLeader: unused,
        firstNeededEntry: () => Infinity,
        archiveDirectory: join(tmpdir(), "steppe-test-archives"),
      },
      nodeAgents: { serve: unused },
      regions: { names: () => ["global"], call: unused },
      agent: {
        debug: true,
        referenceDirectory: fileURLToPath(new URL("../../../../node_modules/swagger-ui-dist/", import.meta.url)),
        followLogs: ({ level }) => (level === "debug" ? Readable.from([Buffer.from("a line\n")]) : undefined),
        exportLog: ({ unit }) => Promise.resolve(Readable.from([Buffer.from(`the past of ${unit ?? "the file"}\n`)])),
        reload: () => Promise.resolve(void this.reloads++),
        join: (addresses) => Promise.resolve({ joined: addresses.length, errors: [] }),
        leave: () => void this.left++,
        forceLeave: (name) => name === "gone.global",
        gossipEncrypted: false,
        gossipKeys: (operation, key) => {
          if (this.gossip === undefined) return Promise.reject(gossipErrors.noGossipKeys());
          this.gossip.asked.push([operation, key]);
          return Promise.resolve(this.gossip.answer);
        },
        forwardTo: unused,
      },
      propose: (name, payload) => Promise.resolve().then(() => this.apply(name, payload)),
      ...options.context,
    };
    this.context = context;
    const nothing = () => Promise.resolve(undefined);
    Object.assign(context, { problems: new ProblemMonitor(context, { report: nothing, problemsOf: nothing }) });
    const { state } = this;
    const access = options.acl
      ? new AclSystem({ state, clock, raft: context.raft, verifier: identities, region: context.config.region })
      : openAccess;
    this.pipeline = new Pipeline({ context, handlers, access, callLeader: unused, forwardToRegion: unused });
  }

  apply<N extends CommandName>(
    name: N,
    payload: PayloadOf<N>,
    logVersion?: number,
  ): { index: number; result: ResultOf<N> } {
    const index = this.state.appliedIndex + 1;
    const [result] = this.state.apply([{ index, term: 1, data: encodeCommand(name, payload, logVersion) }]);
    if (result instanceof SteppeError) throw result;
    return { index: this.state.index, result: result as ResultOf<N> };
  }

  async ask(method: string, url: string, body?: unknown, headers: Record<string, string> = {}): Promise<Answer> {
    const bytes = bytesOf(body);
    const response = await this.pipeline.handle(
      makeRequest({ method, url, headers, ...(bytes ? { body: bytes } : {}) }),
    );
    const raw =
      response.body instanceof Readable ? Buffer.concat(await response.body.toArray()) : Buffer.from(response.body);
    const text = raw.toString();
    const endpoint = router.match(url.split("?")[0] ?? url)?.route.methods.get(method)?.endpoint;
    const contentType = response.headers["Content-Type"];
    if (endpoint) checkContract(endpoint, method, { status: response.status, contentType, text });
    const json: unknown = /^application\/(.+\+)?json/.test(contentType ?? "") ? JSON.parse(text) : null;
    return { status: response.status, headers: response.headers, raw, text, json };
  }

  /** Like `ask`, without the check of the contract, for tests that send thousands of requests. */
  async send(
    line: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<{ status: number; text: string }> {
    const [method = "", url = ""] = line.split(" ");
    const bytes = bytesOf(body);
    const response = await this.pipeline.handle(
      makeRequest({ method, url, headers, ...(bytes ? { body: bytes } : {}) }),
    );
    if (response.body instanceof Readable) throw new TypeError(`${url} responded with a stream`);
    return { status: response.status, text: response.body.toString() };
  }

  /** The answer of an endpoint whose body has no end. */
  async open(url: string, headers: Record<string, string> = {}): Promise<{ contentType: string; body: Readable }> {
    const { body, headers: sent } = await this.pipeline.handle(makeRequest({ url, headers }));
    if (!(body instanceof Readable)) throw new TypeError(`${url} did not answer with a stream: ${body.toString()}`);
    return { contentType: sent["Content-Type"] ?? "", body };
  }

  /** The status alone; an answer that streams is not waited for. */
  async statusOf(method: string, url: string, body?: unknown, headers: Record<string, string> = {}): Promise<number> {
    const bytes = bytesOf(body);
    const response = await this.pipeline.handle(
      makeRequest({ method, url, headers, ...(bytes ? { body: bytes } : {}) }),
    );
    if (response.body instanceof Readable) response.body.destroy();
    return response.status;
  }

  get(url: string, headers?: Record<string, string>): Promise<Answer> {
    return this.ask("GET", url, undefined, headers);
  }

  /** Makes a root key, as the leader does when it finds none. */
  async makeRootKey(): Promise<void> {
    const { keyring, random, clock } = this.context;
    const key = await keyring.generate(random.uuid(), clock, [keyring.publicKey]);
    this.apply("rootKeyUpsert", { key, previous: "inactive" });
  }

  /** Registers a node as its agent does. */
  async addNode(id: string, status = "ready", fields: object = {}): Promise<void> {
    const node = decode(NodeSchema, {
      ...fields,
      ID: id,
      SecretID: `secret-of-${id}`,
      Name: "n1",
      Status: status,
      HTTPAddr: "127.0.0.1:4646",
    });
    await this.ask("PUT", `/v1/node/${id}/register`, { Node: node }, secretOf(id));
  }

  /** Places an allocation of a registered job, as the plan applier does. */
  place(job: Job, id: string, nodeID: string, fields: object = {}): void {
    this.placeAll(job, [id], nodeID, fields);
  }

  placeAll(job: Job, ids: readonly string[], nodeID: string, fields: object = {}): void {
    const { Job: _, ...rest } = allocation(job, "", nodeID);
    const Job = { CreateIndex: job.CreateIndex, Version: job.Version };
    this.apply("planApply", {
      plans: [
        {
          evalID: "",
          snapshotIndex: 0,
          allocsPlaced: ids.map((ID) => ({ ...rest, ...fields, ID, Job }) as never),
          allocsUpdated: [],
          deployment: null,
          deploymentUpdates: [],
          evaluations: [],
        },
      ],
    } as never);
  }
}

/** A server's own key that is in no file. */
export function memoryKeys(): ServerKeys {
  const { publicKey, privateKey } = generateKeyPairSync("x25519");
  const text = exportKey(publicKey);
  const fingerprint = fingerprintOf(text);
  return { publicKey: text, fingerprint, privateKeys: new Map([[fingerprint, privateKey]]) };
}

function bytesOf(body: unknown): Buffer | undefined {
  if (body === undefined || body instanceof Buffer) return body;
  return Buffer.from(typeof body === "string" ? body : JSON.stringify(body));
}

export const secretOf = (id: string): Record<string, string> => ({ "x-steppe-node-secret": `secret-of-${id}` });

export const uuid = (digit: string): string => `${digit.repeat(8)}-1111-4111-8111-111111111111`;

export const jobInput = (id: string, extra: JobInput = {}): JobInput => ({
  ID: id,
  Datacenters: ["dc1"],
  TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }],
  ...extra,
});

export const canonical = (id: string): Job => canonicalizeJob(jobInput(id), { nowNs: 1e18 });

function allocation(job: Job, id: string, nodeID: string): Allocation {
  return {
    ID: id,
    Namespace: job.Namespace,
    EvalID: uuid("e"),
    Name: `${job.ID}.g[0]`,
    NodeID: nodeID,
    NodeName: "n1",
    JobID: job.ID,
    Job: job,
    TaskGroup: "g",
    AllocatedResources: { Tasks: {}, TaskLifecycles: {}, Shared: { Networks: null, DiskMB: 300, Ports: null } },
    DesiredStatus: "run",
    ClientStatus: "pending",
    CreateIndex: 0,
    ModifyIndex: 0,
    AllocModifyIndex: 0,
    CreateTime: 1e18,
    ModifyTime: 1e18,
  };
}

/** The keys of a JSON value at every depth, in place of its values. */
export function shapeOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.length > 0 ? [shapeOf(value[0])] : [];
  if (typeof value !== "object" || value === null) return value === null ? null : typeof value;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, shapeOf(item)]));
}
