import { originOf } from "@steppe/peers";
import { UsageCache } from "@steppe/scheduler";
import { type Change, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { type Evaluation, EvalStatus } from "@steppe/structs";
import { BlockedEvaluations } from "./blocked-evaluations.js";
import { DeploymentWatcher } from "./deployment-watcher.js";
import { Drainer } from "./drainer.js";
import { EvaluationBroker } from "./evaluation-broker.js";
import { EvaluationWorker } from "./evaluation-worker.js";
import { GarbageCollector } from "./garbage-collector.js";
import { Heartbeats } from "./heartbeats.js";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";
import { PeriodicDispatcher } from "./periodic-dispatcher.js";
import { PlanApplier } from "./plan-applier.js";
import type { GarbageThresholds } from "./rules/garbage.js";
import { RestartCoordinator } from "./restart-coordinator.js";
import { RoundPacer } from "./round-pacer.js";
import { StrandedAllocations } from "./stranded-allocations.js";
import { TokenExpiry } from "./token-expiry.js";
import { VariableLocks } from "./variable-locks.js";

export interface LeaderOptions {
  readonly failoverHeartbeatTTLMs?: number;
  readonly garbage?: Partial<GarbageThresholds & { intervalMs: number }>;
  /** Additional loops from other packages, started and stopped with the built-in ones. */
  readonly more?: readonly LeaderLoop[];
  /** How long expired tokens are kept before they are deleted. */
  readonly tokenGarbageMs?: number | undefined;
  /** Whether a steady stream of evaluations runs in batches. The context's clock must then advance by itself. */
  readonly pacesRounds?: boolean;
}

/**
 * All background work of the leader. Call `start` once this server leads and has applied the log up to its own term,
 * and `stop` when it loses leadership. Each loop rebuilds its memory from the state, then follows applied entries.
 */
export class LeaderLoops implements LeaderLoop {
  readonly broker: EvaluationBroker;
  readonly blocked: BlockedEvaluations;
  readonly applier: PlanApplier;
  readonly heartbeats: Heartbeats;
  readonly deploymentWatcher: DeploymentWatcher;
  readonly drainer: Drainer;
  readonly periodic: PeriodicDispatcher;
  readonly garbageCollector: GarbageCollector;
  readonly variableLocks: VariableLocks;
  /** In start and notification order: blocked evaluations come before the loops that create work. */
  readonly #loops: readonly LeaderLoop[];
  readonly #context: LeaderContext;
  readonly #worker: EvaluationWorker;
  /** Node usage, shared by the scheduler and the plan applier. */
  readonly #usages = new UsageCache();
  #unsubscribe: (() => void)[] = [];
  /** The origin of the state before a restore. */
  #origin = "";

  constructor(context: LeaderContext, options: LeaderOptions = {}) {
    this.#context = context;
    this.broker = new EvaluationBroker(context.clock, () => this.#worker.notify());
    this.applier = new PlanApplier(context, this.#usages);
    const pacer = options.pacesRounds === true ? new RoundPacer(context.clock) : undefined;
    this.#worker = new EvaluationWorker(context, this.broker, this.applier, this.#usages, pacer);
    this.blocked = new BlockedEvaluations(context, this.broker);
    this.heartbeats = new Heartbeats(
      context,
      options.failoverHeartbeatTTLMs === undefined ? {} : { failoverTTLMs: options.failoverHeartbeatTTLMs },
    );
    this.deploymentWatcher = new DeploymentWatcher(context);
    this.drainer = new Drainer(context, this.applier);
    this.periodic = new PeriodicDispatcher(context);
    this.garbageCollector = new GarbageCollector(context, options.garbage);
    this.variableLocks = new VariableLocks(context);
    this.#loops = [
      this.blocked,
      this.heartbeats,
      new StrandedAllocations(context),
      this.deploymentWatcher,
      this.drainer,
      new RestartCoordinator(context),
      this.periodic,
      this.garbageCollector,
      new TokenExpiry(context, options.tokenGarbageMs),
      this.variableLocks,
      ...(options.more ?? []),
    ];
  }

  get running(): boolean {
    return this.#unsubscribe.length > 0;
  }

  start(): void {
    if (this.running) return;
    const { state } = this.#context;
    this.#unsubscribe = [
      state.subscribe((changes, index) => this.#observe(changes, index)),
      state.onRestore(() => this.#restart()),
    ];
    this.#origin = originOf(state);
    this.applier.reset();
    this.#usages.follow();
    this.#worker.start();
    this.broker.setPaused(state.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.PauseEvalBroker ?? false);
    for (const evaluation of state.scan("evaluations")) this.#enqueue(evaluation);
    for (const loop of this.#loops) loop.start();
  }

  stop(): void {
    for (const unsubscribe of this.#unsubscribe.splice(0)) unsubscribe();
    this.#worker.stop();
    this.#usages.unfollow();
    this.applier.reset();
    this.broker.clear();
    for (const loop of this.#loops) loop.stop();
  }

  #restart(): void {
    const [origin, nodesUp] = [this.#origin, this.heartbeats.tracked()];
    this.stop();
    this.start();
    // If no node is up, or the snapshot is another cluster's, its nodes may still have to find these servers.
    if (nodesUp.size > 0 && origin === this.#origin) this.heartbeats.expireAllBut(nodesUp);
  }

  #observe(changes: readonly Change[], index: number): void {
    // Update the usage cache first: evaluations enqueued below may be computed on a view of this entry.
    for (const change of changes)
      if (change.table === "allocations") this.#usages.changed(change.before, change.after, index);
    for (const change of changes) {
      if (change.table === "evaluations" && change.after) this.#enqueue(change.after);
      if (change.table === "meta") this.#origin = originOf(this.#context.state);
      if (change.table === "schedulerConfig") this.#pause(change.after?.PauseEvalBroker ?? false);
    }
    for (const loop of this.#loops) loop.observe?.(changes, index);
  }

  /** Follows `PauseEvalBroker`, which an operator sets in order to delete evaluations. */
  #pause(paused: boolean): void {
    if (paused === this.broker.paused) return;
    this.#context.logger.warn(paused ? "The evaluation broker is paused" : "The evaluation broker has resumed");
    this.broker.setPaused(paused);
    if (paused) return;
    for (const evaluation of this.#context.state.scan("evaluations")) this.#enqueue(evaluation);
    this.blocked.stop();
    this.blocked.start();
  }

  #enqueue(evaluation: Evaluation): void {
    if (evaluation.Status === EvalStatus.pending) this.broker.enqueue(evaluation);
  }
}
