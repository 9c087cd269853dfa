import { machineAuthorityOf, trustedRoots } from "@steppe/access";
import { gossipedRegions, type Membership, requiredLogVersion, respondingServers } from "@steppe/peers";
import { authoritativeRegion } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { blockedTokens, type Change, isFederated, mergedRegions, presentRegions, tokenBlocks } from "@steppe/state";
import { decode, RegionSchema, REGIONS_LOG_VERSION } from "@steppe/structs";

import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";
import { updateRegion, updateRegions } from "./region-updates.js";

/** Below the timeout of a call to another region. */
const WAIT_S = 7;
/** For a region of 0.2.0, which has no table, and for one that refuses `acl.replication_token`. */
const REFUSED_RETRY_MS = 60_000;
/** For a region that gossip reports as down. Another server of this one may reach it nevertheless. */
const DOWN_RETRY_MS = 2000;
const WATCHED: ReadonlySet<string> = new Set(["regions", "machineAuthority", "aclTokens"]);

interface RegionTableOptions {
  readonly membership: Pick<Membership, "members" | "self" | "onChange">;
  /** The token for this region's own calls to another. */
  readonly tokenFor: (region: string) => string;
}

/**
 * Keeps the table of regions: `TICK` records the servers that gossip reports and this region's roots, and any other key
 * follows the table of one region. All regions read each other, so a promotion spreads without the old authority.
 */
export class RegionTable implements Reconciler {
  readonly name = "regions";
  readonly pace: Pace = { concurrency: 64 };
  readonly #context: ServerContext;
  readonly #options: RegionTableOptions;
  /** The index of each region's table when it was last read. */
  readonly #indexes = new Map<string, number>();
  #unsubscribe: (() => void) | undefined;

  constructor(context: ServerContext, options: RegionTableOptions) {
    this.#context = context;
    this.#options = options;
  }

  isNeeded(): boolean {
    return requiredLogVersion(this.#context.state) >= REGIONS_LOG_VERSION;
  }

  start(queue: LoopQueue): void {
    this.#unsubscribe = this.#options.membership.onChange(() => queue.enqueue(TICK));
    queue.enqueue(TICK);
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#indexes.clear();
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    if (this.#context.state.count("regions") > 0 && changes.some(({ table }) => WATCHED.has(table)))
      queue.enqueue(TICK);
  }

  reconcile([key = TICK]: readonly string[], run: LoopRun): Promise<void> {
    return key === TICK ? this.#record(run) : this.#read(key, run);
  }

  async #record(run: LoopRun): Promise<void> {
    const { state, config, clock, propose } = this.#context;
    const { membership } = this.#options;
    await updateRegions(this.#context, (stored) =>
      gossipedRegions(stored, membership.members({ withPruned: true }), membership.self()),
    );
    const [authority, nowMs] = [machineAuthorityOf(state), clock.nowMs()];
    if (authority !== undefined && isFederated(state.get("regions", config.region))) {
      await updateRegion(this.#context, config.region, (row) => ({ ...row, Roots: trustedRoots(authority, nowMs) }));
      for (const { TrustedUntilMs } of authority.Roots)
        if (TrustedUntilMs > nowMs) run.enqueue(TICK, Math.min(TrustedUntilMs - nowMs, 3_600_000));
    }
    // A restore, or a copy that was already proposed, can bring a blocked token back.
    const accessorIDs = blockedTokens(tokenBlocks(state), (id) => state.get("aclTokens", id));
    if (accessorIDs.length > 0) await propose("aclTokenDelete", { accessorIDs });
    // A region that has no authoritative one shares nothing, and must not begin to at another's promotion.
    if (authoritativeRegion(this.#context) === "") return;
    for (const { Name } of presentRegions(state)) if (Name !== config.region) run.enqueue(Name);
  }

  async #read(sender: string, run: LoopRun): Promise<void> {
    const { state, regions, members, config } = this.#context;
    const lastIndex = this.#indexes.get(sender) ?? 0;
    this.#indexes.delete(sender);
    if (state.get("regions", sender)?.Removed !== false) return;
    const url = `/v1/cluster/regions?index=${lastIndex}&wait=${WAIT_S}s`;
    const response = await regions
      .call(sender, { url, token: this.#options.tokenFor(sender) })
      .catch((error: unknown) => {
        // A region that is down is a problem of its own.
        if (respondingServers(members, sender).length > 0) throw error;
      });
    if (run.signal.aborted) return;
    if (!response) return run.enqueue(sender, DOWN_RETRY_MS);
    const { status, text, index } = response;
    if (status >= 400 && status < 500 && !isFederated(state.get("regions", sender)))
      return run.enqueue(sender, REFUSED_RETRY_MS);
    if (status !== 200) throw new Error(`region ${sender} answers ${status}: ${text.slice(0, 200)}`);
    const remote = (JSON.parse(text) as unknown[]).map((row) => decode(RegionSchema, row));
    await updateRegions(this.#context, (local) => mergedRegions(local, remote, { own: config.region, sender }));
    this.#indexes.set(sender, Math.max(index, 1));
    run.enqueue(sender);
  }
}
