import { type Acme, NodeIdentities, OidcRequests, type ServerKeys, WorkloadIdentities } from "@steppe/access";
import { catalogLoops } from "@steppe/consul";
import {
  AbandonedRestores,
  BackupLoop,
  CertificateManager,
  CSIClaimDriver,
  ImageCollector,
  JobHistory,
  KeyringManager,
  LeaderLoops,
  LogVersions,
  type MachineProbe,
  MultiregionWatcher,
  ProblemLoop,
  VolumeHandovers,
} from "@steppe/leader";
import { MultiregionChangeLoop, type NomadContext, ProblemMonitor } from "@steppe/nomad";
import type { Members, Propose, RaftDriver, ServerAddress } from "@steppe/peers";
import { type NodeAgents, SERVER_SETTINGS, withClusterID } from "@steppe/server-context";
import type { Clock, Logger, Random } from "@steppe/shared";
import type { StateStore } from "@steppe/state";
import type { Node } from "@steppe/structs";

import { storeWithAllFiles } from "./images.js";
import { SimulatedKeyring } from "./keys.js";

export const REGION = "global";

/** Small enough that runs are dropped for both limits. Each of five batch jobs can keep its last failure. */
export const RUN_HISTORY = { runs_per_job: 4, total_runs: 6 };
/** Short enough that a node goes down, and the loops make their full passes, several times in a run. */
const SETTINGS = SERVER_SETTINGS.settle({ min_heartbeat_ttl: "3s", heartbeat_grace: "2s", run_history: RUN_HISTORY });
const FAILOVER_HEARTBEAT_TTL_MS = 12_000;
const FULL_PASS_INTERVAL_MS = 15_000;
/** With these, a run of a minute has what the default settings have in a day. */
export const FAST_COLLECTOR = {
  intervalMs: 3000,
  evaluationMs: 4000,
  batchEvaluationMs: 8000,
  jobMs: 8000,
  stoppedJobMs: 8000,
  deploymentMs: 4000,
  nodeMs: 8000,
};
/** How long after its push an image that no job names is kept. */
export const IMAGE_KEPT_MS = 4000;
const IMAGE_SETTINGS = {
  ...SETTINGS,
  job_gc_interval: FAST_COLLECTOR.intervalMs,
  images: { ...SETTINGS.images, gc_threshold: IMAGE_KEPT_MS },
};

export interface ContextParts {
  readonly address: ServerAddress;
  readonly state: StateStore;
  readonly raft: RaftDriver;
  readonly propose: Propose;
  readonly members: Members & { logVersionOf(id: string): number | undefined };
  readonly nodeAgents: NodeAgents & { machineResponds(node: Node): boolean };
  readonly acme: Acme;
  readonly backups?: NomadContext["backups"];
  readonly sendAlertRequest?: NomadContext["sendAlertRequest"];
  /** Set if there are other regions. The loops call them with `token`. */
  readonly region?:
    { readonly name: string; readonly calls: NomadContext["regions"]; readonly token: string } | undefined;
  readonly hasFastCollector: boolean;
  readonly hasStoredImages?: boolean | undefined;
  readonly keys: ServerKeys;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export const httpAddressOf = ({ address }: ServerAddress): string => address.replace(/\d+$/, "4646");

/** The context of the real handlers, and the real loops, of a server without ACLs. */
export function makeContext(parts: ContextParts): {
  context: NomadContext;
  loops: LeaderLoops;
  monitor: ProblemMonitor;
} {
  const { address, state, raft, clock, random } = parts;
  const region = parts.region?.name ?? REGION;
  const keyring = new SimulatedKeyring(state, parts.keys);
  const lifetimeMaxMs = SETTINGS.root_key_rotation_threshold;
  const signing = { view: state, keyring, clock, random, region, issuer: "", lifetimeMaxMs };
  const context: NomadContext = {
    ...parts,
    nodeAgents: withClusterID(parts.nodeAgents, state),
    config: {
      ...address,
      region,
      datacenter: "dc1",
      version: "simulated",
      settings: SETTINGS,
      introduction: { enforcement: "none", defaultTTLMs: 0, maxTTLMs: 0 },
      consulApiEnabled: true,
      vaultEnabled: false,
      agent: {},
    },
    metrics: { increment: ignore, gauge: ignore, sample: ignore, summary: absent, prometheus: absent },
    duties: {
      heartbeat: (nodeID) => loops.heartbeats.beat(nodeID),
      machineResponds: (node, address) => loops.heartbeats.machineResponds(node, address),
      lastCopiesOn: (nodeID) => loops.shutdowns.lastCopiesOn(nodeID),
      returnNode: (nodeID, write) => loops.applier.nodeReturns.run(nodeID, write),
      timeForLockMs: (namespace, path) => loops.variableLocks.timeForLockMs(namespace, path),
      renewLock: (namespace, path) => loops.variableLocks.renew(namespace, path),
      disruptionTurns: () => loops.turns,
      collectGarbage: () => loops.garbageCollector.collect(true),
      schedulerKinds: () => loops.broker.kinds,
      loopErrors: () => loops.errors(),
      setSchedulerKinds: (kinds) => loops.broker.setKinds(kinds),
    },
    operations: {
      removePeer: (id) => raft.removePeer(id),
      transferLeadership: (id) => raft.transferLeadership(id),
      serverHealth: () => [],
      forwardToLeader: absent,
      firstNeededEntry: () => raft.firstNeededEntry(),
      archiveDirectory: "",
    },
    acl: {
      enabled: false,
      minExpirationMs: 0,
      maxExpirationMs: 0,
      authoritativeRegion: "",
      takeBootstrapReset: absent,
    },
    problems: { list: () => monitor.list(), ownList: () => monitor.ownList(), noteReport: ignore },
    oidcRequests: new OidcRequests(clock),
    regions: parts.region?.calls ?? { call: absent, names: () => [REGION] },
    keyring,
    identities: new WorkloadIdentities(signing, { aud: [], ttl: 0, extra_claims: {} }),
    nodeIdentities: new NodeIdentities(signing),
    events: undefined,
    images: parts.hasStoredImages ? storeWithAllFiles(raft) : undefined,
    agent: new Proxy({} as NomadContext["agent"], { get: absent }),
  };
  const monitor = new ProblemMonitor(context, { report: () => Promise.resolve(undefined), problemsOf: absent });
  const loops = makeLoops(parts, context, monitor);
  return { context, loops, monitor };
}

function makeLoops(parts: ContextParts, context: NomadContext, monitor: ProblemMonitor): LeaderLoops {
  const { raft, members, region } = parts;
  return new LeaderLoops(context, {
    pacesRounds: true,
    failoverHeartbeatTTLMs: FAILOVER_HEARTBEAT_TTL_MS,
    machines: machineProbe(parts),
    fullPassIntervalMs: FULL_PASS_INTERVAL_MS,
    garbage: parts.hasFastCollector ? FAST_COLLECTOR : {},
    history: new JobHistory(context),
    more: [
      new KeyringManager(context),
      new CertificateManager(context),
      new CSIClaimDriver(context),
      new AbandonedRestores(context),
      ...(context.backups ? [new BackupLoop(context), new VolumeHandovers(context)] : []),
      ...(context.images
        ? [new ImageCollector({ ...context, config: { ...context.config, settings: IMAGE_SETTINGS } })]
        : []),
      ...catalogLoops(context),
      new LogVersions(context, raft, members),
      ...(region
        ? [
            new MultiregionChangeLoop(context, () => region.token),
            new MultiregionWatcher(context, {
              regions: region.calls,
              region: region.name,
              tokenFor: () => region.token,
            }),
          ]
        : []),
      // Without a receiver the list follows the changes as on a real leader, and nothing is recorded.
      parts.sendAlertRequest
        ? new ProblemLoop(context, monitor)
        : {
            name: "problems",
            start: () => monitor.setLeading(true),
            stop: () => monitor.setLeading(false),
            observe: (changes) => monitor.observe(changes),
          },
    ],
  });
}

/** No simulated machine has both a server and a node. */
const machineProbe = ({ nodeAgents }: ContextParts): MachineProbe => ({
  responds: (node) => Promise.resolve(nodeAgents.machineResponds(node)),
  serverSeenMs: () => undefined,
});

const ignore = (): void => undefined;

function absent(): never {
  throw new Error("a simulated server has no such part");
}
