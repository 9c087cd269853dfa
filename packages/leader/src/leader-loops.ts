import { originOf } from "@steppe/peers";
import { UsageCache } from "@steppe/scheduler";
import type { Change } from "@steppe/state";
import { EvalStatus } from "@steppe/structs";
import { TokenExpiry } from "./access/token-expiry.js";
import { MissedEvaluations } from "./allocations/missed-evaluations.js";
import { missedSystemJobs } from "./allocations/missed-system-jobs.js";
import { MissingImages } from "./allocations/missing-images.js";
import { RestartCoordinator } from "./allocations/restart-coordinator.js";
import { strandedAllocations } from "./allocations/stranded-allocations.js";
import { type PullContext, TargetImages } from "./allocations/target-images.js";
import { GarbageCollector } from "./cluster/garbage-collector.js";
import type { GarbageThresholds } from "./cluster/garbage.js";
import { ClusterNetworkLoop } from "./cluster-network/network-loop.js";
import { ReleaseWatcher } from "./compose/release-watcher.js";
import { DeploymentWatcher } from "./deployments/deployment-watcher.js";
import { ReleasePulls } from "./deployments/release-pulls.js";
import { BlockedEvaluations } from "./evaluations/blocked-evaluations.js";
import { DisruptionTurns } from "./evaluations/disruption-turns.js";
import { DryRuns } from "./evaluations/dry-runs.js";
import { EvaluationBroker } from "./evaluations/evaluation-broker.js";
import { EvaluationWorker } from "./evaluations/evaluation-worker.js";
import { PendingEvaluations } from "./evaluations/pending-evaluations.js";
import { PlanApplier } from "./evaluations/plan-applier.js";
import { RoundPacer } from "./evaluations/round-pacer.js";
import type { JobHistory } from "./jobs/job-history.js";
import { PeriodicDispatcher } from "./jobs/periodic-dispatcher.js";
import type { LeaderContext } from "./loops/leader-context.js";
import type { LeaderLoop, LoopStatus } from "./loops/leader-loop.js";
import { LoopRunner } from "./loops/loop-runner.js";
import { DisconnectedNodes } from "./nodes/disconnected-nodes.js";
import { DrainTargets } from "./nodes/drain-targets.js";
import { Drainer } from "./nodes/drainer.js";
import { FailedEngines } from "./nodes/failed-engines.js";
import { Heartbeats, type MachineProbe } from "./nodes/heartbeats.js";
import { LostAddresses } from "./nodes/lost-addresses.js";
import { NodeShutdowns } from "./nodes/node-shutdowns.js";
import { LostServices } from "./services/lost-services.js";
import { VariableLocks } from "./variables/variable-locks.js";

export interface LeaderOptions {
  readonly failoverHeartbeatTTLMs?: number | undefined;
  /** Without it, only the missing heartbeats show that a machine has died. */
  readonly machines?: MachineProbe;
  readonly garbage?: Partial<GarbageThresholds & { intervalMs: number }>;
  /** Remembers runs and events. It needs more of the context than the other loops. */
  readonly history?: JobHistory;
  /** Additional loops from other packages, started and stopped with the built-in ones. */
  readonly more?: readonly LeaderLoop[];
  /** How long expired tokens are kept before they are deleted. */
  readonly tokenGarbageMs?: number | undefined;
  /** Whether a steady stream of evaluations runs in batches. The context's clock must then advance by itself. */
  readonly pacesRounds?: boolean;
  /** The time between the full passes that repair what an event missed. Default: a minute. */
  readonly fullPassIntervalMs?: number;
}

/**
 * All background work of the leader. Call `start` once this server leads and has applied the log up to its own term,
 * and `stop` when it loses leadership. Each loop rebuilds its memory from the state, then follows applied entries.
 */
export class LeaderLoops {
  readonly broker: EvaluationBroker;
  readonly blocked: BlockedEvaluations;
  readonly applier: PlanApplier;
  readonly heartbeats: Heartbeats;
  readonly deploymentWatcher: DeploymentWatcher;
  readonly drainer: Drainer;
  readonly shutdowns: NodeShutdowns;
  readonly periodic: PeriodicDispatcher;
  readonly garbageCollector: GarbageCollector;
  readonly variableLocks: VariableLocks;
  readonly turns = new DisruptionTurns();
  readonly #pending: PendingEvaluations;
  readonly #stranded: MissedEvaluations;
  readonly #pulls: ReleasePulls;
  readonly #runner: LoopRunner;
  readonly #dryRuns: DryRuns;
  readonly #context: LeaderContext;
  readonly #worker: EvaluationWorker;
  /** Node usage, shared by the scheduler and the plan applier. */
  readonly #usages = new UsageCache();
  #unsubscribe: (() => void) | undefined;
  /** The origin of the state before a restore. */
  #origin = "";

  constructor(context: PullContext, options: LeaderOptions = {}) {
    this.#context = context;
    this.broker = new EvaluationBroker(context.clock, () => this.#worker.notify());
    this.applier = new PlanApplier(context, this.#usages);
    const pacer = options.pacesRounds === true ? new RoundPacer(context.clock) : undefined;
    this.#pending = new PendingEvaluations(context, this.broker);
    const { turns } = this;
    const targetImages = new TargetImages(context);
    const pulls = (this.#pulls = new ReleasePulls(context, targetImages));
    this.#worker = new EvaluationWorker(
      context,
      this.broker,
      this.#pending,
      this.applier,
      this.#usages,
      turns,
      pulls,
      pacer,
    );
    this.#dryRuns = new DryRuns(context, this.#usages, (key) => this.#willBeEvaluated(key), pulls.pullsFor);
    this.blocked = new BlockedEvaluations(context, this.broker, this.#pending, this.#dryRuns, this.#usages);
    this.#stranded = new MissedEvaluations(context, this.#dryRuns, strandedAllocations);
    const { failoverHeartbeatTTLMs: failoverTTLMs, machines } = options;
    this.heartbeats = new Heartbeats(context, { failoverTTLMs, machines });
    this.deploymentWatcher = new DeploymentWatcher(context, this.#dryRuns, this.heartbeats);
    const drainTargets = new DrainTargets(context, targetImages);
    this.drainer = new Drainer(context, this.applier, turns, targetImages, drainTargets);
    this.shutdowns = new NodeShutdowns(context);
    this.periodic = new PeriodicDispatcher(context);
    this.garbageCollector = new GarbageCollector(context, options.garbage, options.history);
    this.variableLocks = new VariableLocks(context);
    // In start and notification order: the evaluations come before the loops that create work.
    const loops = [
      this.#pending,
      this.blocked,
      this.heartbeats,
      this.#stranded,
      new MissedEvaluations(context, this.#dryRuns, missedSystemJobs),
      new DisconnectedNodes(context),
      new FailedEngines(context),
      new MissingImages(context),
      this.shutdowns,
      new LostServices(context),
      new LostAddresses(context),
      new ClusterNetworkLoop(context),
      this.deploymentWatcher,
      new ReleaseWatcher(context, this.heartbeats),
      targetImages,
      pulls,
      drainTargets,
      this.drainer,
      new RestartCoordinator(context, turns),
      this.periodic,
      ...(options.history?.loops ?? []),
      this.garbageCollector,
      new TokenExpiry(context, options.tokenGarbageMs),
      this.variableLocks,
      ...(options.more ?? []),
    ];
    const { fullPassIntervalMs } = options;
    this.#runner = new LoopRunner(context, loops, { fullPassIntervalMs, restart: () => this.#restart() });
  }

  get running(): boolean {
    return this.#runner.running;
  }

  /** Adds loops that did not exist yet when `options.more` was given. */
  add(loops: readonly LeaderLoop[]): void {
    this.#runner.add(loops);
  }

  status(): LoopStatus[] {
    return this.#runner.status();
  }

  /** The last error of each loop that is failing, by the name of the loop. */
  errors(): Record<string, string> {
    return Object.fromEntries(this.status().flatMap(({ name, lastError }) => (lastError ? [[name, lastError]] : [])));
  }

  start(): void {
    if (this.running) return;
    const { state } = this.#context;
    // This comes before the runner's subscription: evaluations that a loop enqueues need the usage of this entry.
    this.#unsubscribe = state.subscribe((changes, index) => this.#observe(changes, index));
    this.#origin = originOf(state);
    this.applier.reset();
    this.#usages.follow();
    this.#dryRuns.reset();
    this.#worker.start();
    this.#runner.start();
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#worker.stop();
    this.#usages.unfollow();
    this.applier.reset();
    this.#runner.stop();
  }

  #restart(): void {
    const [origin, nodesUp] = [this.#origin, this.heartbeats.tracked()];
    this.stop();
    this.start();
    // If no node is up, or the snapshot is another cluster's, its nodes may still have to find these servers.
    if (nodesUp.size > 0 && origin === this.#origin) this.heartbeats.expireAllBut(nodesUp);
  }

  #observe(changes: readonly Change[], index: number): void {
    for (const change of changes) {
      if (change.table === "allocations") this.#usages.changed(change.before, change.after, index);
      else if (change.table === "meta") this.#origin = originOf(this.#context.state);
    }
  }

  /** Whether the job has an evaluation to come, or a loop is about to give it one. */
  #willBeEvaluated(key: string): boolean {
    const { state } = this.#context;
    const runner = this.#runner;
    const isQueued = (id: string): boolean => this.broker.has(id) || runner.has(this.#pending, id);
    return (
      this.broker.paused ||
      this.blocked.isAboutToWake(key) ||
      runner.has(this.#pulls, key) ||
      state
        .byIndex("evaluations", "byJob", key)
        .some(({ ID, Status }) => Status === EvalStatus.pending || isQueued(ID)) ||
      state.byIndex("deployments", "byJob", key).some(({ ID }) => runner.has(this.deploymentWatcher, ID)) ||
      state.byIndex("allocations", "byJob", key).some(({ NodeID }) => runner.has(this.#stranded, NodeID))
    );
  }
}
