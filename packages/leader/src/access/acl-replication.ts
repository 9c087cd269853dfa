import { Backoff, defineErrors, errorMessage, inBackground, Mutex, pause } from "@steppe/shared";

import {
  REPLICATED_TABLES,
  type ReplicatedTable,
  REPLICATION_HEALTH_KEY,
  REPLICATION_KEY,
  type ReplicationHealth,
  replicationHealth,
  replicationRecord,
  type ReplicationResponse,
} from "@steppe/access";
import { respondingServers } from "@steppe/peers";
import type { ServerContext } from "@steppe/server-context";
import {
  type ApiRequest,
  type ApiResponse,
  authoritativeRegion,
  bodyText,
  followedRegion,
  indexOf,
  makeRequest,
} from "@steppe/pipeline";
import { type Change, isFederated } from "@steppe/state";

import type { LeaderLoop, LoopQueue } from "../loops/leader-loop.js";
import { changeSource, copyTable, type FetchedTable, type ReplicaContext, updateReplicationRecord } from "./replica.js";

const errors = defineErrors({
  replicationRefused: { message: "region {region} answers {status}: {text}" },
  replicationSilent: { message: "region {region} has not answered within {seconds} s" },
  replicationDenied: {
    message: "region {region} answers 403: acl.replication_token must be a management token of that region",
  },
  regionDenied: { message: "region {region} does not accept this one: run `steppe cluster federate` with a new token" },
  unknownSource: { message: "region {region} has not named one cluster yet" },
});

export interface AclReplicationOptions {
  readonly context: ReplicaContext & Pick<ServerContext, "acl" | "members" | "clock" | "random">;
  /** The token for this region's own calls to another; "" if ACLs are disabled. */
  readonly tokenFor: (region: string) => string;
  /** Sends a request to a server of the region. */
  readonly send: (request: ApiRequest, region: string) => Promise<ApiResponse>;
}

/** The replication from one region, until it is aborted. */
interface Run {
  readonly region: string;
  readonly signal: AbortSignal;
  /** The last result of each table: its error, or "" if it is up to date. */
  readonly results: Map<string, string>;
}

const WAIT_MS = 60_000;
/** The blocking query's wait, plus the jitter of up to 1/16 that servers add, plus 5 s. */
const RESPONSE_TIMEOUT_MS = WAIT_MS + WAIT_MS / 16 + 5000;
/** Kept short, so that tokens that were revoked while the region was unreachable are deleted here soon. */
const RETRY = { minMs: 1000, maxMs: 5000 };
/** How often another error replaces the stored one. */
const ERROR_INTERVAL_MS = 10_000;
/** Enough for several hundred thousand tokens. */
const RESPONSE_BYTES_MAX = 256 * 1024 * 1024;
const TABLE_NAMES = Object.keys(REPLICATED_TABLES);

/**
 * Replicates ACL objects, namespaces and node pools from the authoritative region. Each table has one blocking query,
 * which returns the changed rows and the keys of all rows. While the authoritative region is unreachable, the local
 * copy stays unchanged.
 */
export class AclReplication implements LeaderLoop {
  readonly name = "acl-replication";
  readonly #options: AclReplicationOptions;
  /** No table is copied while the source changes, and no two at once. */
  readonly #writes = new Mutex();
  #queue: LoopQueue | undefined;
  #stop: AbortController | undefined;
  #plan = "";

  constructor(options: AclReplicationOptions) {
    this.#options = options;
  }

  start(queue?: LoopQueue): void {
    const { context } = this.#options;
    this.#queue = queue;
    this.#plan = this.#presentPlan();
    const { signal } = (this.#stop = new AbortController());
    const [region, configured] = [followedRegion(context), context.acl.authoritativeRegion];
    if (configured !== "" && configured !== authoritativeRegion(context))
      context.logger.warn(
        `server.authoritative_region has no effect: region ${authoritativeRegion(context)} is authoritative, until \`steppe cluster region promote\` changes that`,
      );
    if (region === undefined) return inBackground(this.#endCopying(signal));
    const results = new Map<string, string>();
    // One signal for each table: Node warns of a leak when one signal has more than ten listeners.
    for (const [name, replicated] of Object.entries(REPLICATED_TABLES))
      inBackground(this.#follow({ region, results, signal: AbortSignal.any([signal]) }, name, replicated));
  }

  stop(): void {
    this.#stop?.abort();
    this.#stop = undefined;
  }

  observe(changes: readonly Change[], queue?: LoopQueue): void {
    const matters = changes.some(({ table, key }) => table === "regions" || key === REPLICATION_KEY);
    if (!matters || this.#plan === this.#presentPlan()) return;
    this.stop();
    queue?.report();
    this.start(queue);
  }

  /** Replication begins anew when this changes: rows that are no longer kept have to be fetched again. */
  #presentPlan(): string {
    const { context } = this.#options;
    return [followedRegion(context), Object.keys(replicationRecord(context.state).Kept).length > 0].join();
  }

  /** From now on this region's rows are its own, so a later source is a new one, even if it is the same cluster. */
  async #endCopying(signal: AbortSignal): Promise<void> {
    const { context } = this.#options;
    const end = async (): Promise<void> => {
      if (signal.aborted || replicationRecord(context.state).SourceID === "") return;
      await context.propose("metaSet", { key: REPLICATION_HEALTH_KEY, value: { SourceRegion: "" } });
      await updateReplicationRecord(context, () => ({ SourceID: "" }));
    };
    // A proposal fails only at the end of leadership or at a restore, and the loop starts again after both.
    await this.#writes.run(end).catch(() => undefined);
  }

  async #follow(run: Run, name: string, replicated: ReplicatedTable): Promise<void> {
    const { context } = this.#options;
    const backoff = new Backoff({ ...RETRY, random: context.random });
    /** `index` is that of the last response, and `after` that of the last one that was copied completely. */
    let position = { index: 0, after: 0, sourceID: "" };
    let waitMs = WAIT_MS;
    while (!run.signal.aborted) {
      try {
        const fetched = await this.#fetch(run, name, { ...position, waitMs });
        const { index, sourceID } = fetched;
        if (position.index > 0 && (index < position.index || sourceID !== position.sourceID)) {
          // The region's state was replaced.
          position = { index: 0, after: 0, sourceID };
          continue;
        }
        const [failure = ""] = await this.#writes.run(async () => {
          run.signal.throwIfAborted();
          if (sourceID !== replicationRecord(context.state).SourceID) await this.#changeSource(run, sourceID);
          run.signal.throwIfAborted();
          return copyTable(context, name, replicated, fetched);
        });
        position = { index, after: failure === "" ? index : position.after, sourceID };
        if (failure === "") backoff.reset();
        // A rejected row is retried when the query ends, so the back-off delays no other change.
        waitMs = failure === "" ? WAIT_MS : Math.ceil(backoff.nextMs());
        await this.#report(run, name, failure);
      } catch (error) {
        await this.#report(run, name, errorMessage(error));
        // After a failure, do not block: only a response proves that the copy is up to date again.
        waitMs = 1;
        await pause(context.clock, backoff.nextMs(), run.signal);
      }
    }
  }

  async #changeSource(run: Run, sourceID: string): Promise<void> {
    const whole = { index: 0, after: 0, waitMs: 1 };
    const tables = await Promise.all(
      TABLE_NAMES.map(async (name) => [name, await this.#fetch(run, name, whole)] as const),
    );
    if (tables.some(([, table]) => table.sourceID !== sourceID)) throw errors.unknownSource({ region: run.region });
    run.signal.throwIfAborted();
    await changeSource(this.#options.context, sourceID, new Map(tables));
  }

  /** One cause usually affects all tables, so each distinct reason is logged once. */
  async #report(run: Run, name: string, result: string): Promise<void> {
    const { region, results, signal } = run;
    const { logger } = this.#options.context;
    if (signal.aborted) return;
    const before = [...results.values()];
    results.set(name, result);
    const error = firstError(run);
    this.#queue?.report(error);
    if (result !== "" && !before.includes(result))
      logger.warn(`acl: the copy of region ${region} (${name} first) is not up to date: ${result}`);
    if (error === undefined && before.some(Boolean))
      logger.info(`acl: the copy of region ${region} is up to date again`);
    // The next result of any table stores it again.
    await this.#writes.run(() => this.#storeHealth(run)).catch(() => undefined);
  }

  async #storeHealth(run: Run): Promise<void> {
    const { state, clock, propose } = this.#options.context;
    const [stored, error = "", nowMs] = [
      replicationHealth(state, run.region),
      firstError(run),
      Math.floor(clock.nowMs()),
    ];
    const { FailingSinceMs = 0, LastErrorMs = 0 } = stored ?? {};
    const isPending =
      error === ""
        ? run.results.size < TABLE_NAMES.length
        : FailingSinceMs > 0 && Math.abs(nowMs - LastErrorMs) < ERROR_INTERVAL_MS;
    if (run.signal.aborted || stored?.Error === error || isPending) return;
    const value: ReplicationHealth = {
      SourceRegion: run.region,
      Error: error,
      FailingSinceMs: error === "" ? 0 : FailingSinceMs || nowMs,
      LastErrorMs: error === "" && FailingSinceMs === 0 ? LastErrorMs : nowMs,
    };
    await propose("metaSet", { key: REPLICATION_HEALTH_KEY, value });
  }

  async #fetch(
    { region, signal }: Run,
    name: string,
    { index, after, waitMs }: { index: number; after: number; waitMs: number },
  ): Promise<FetchedTable> {
    const { send, tokenFor, context } = this.#options;
    const url = `/v1/acl/replication/${name}?index=${index}&wait=${waitMs}ms&after=${after}`;
    const token = tokenFor(region);
    const headers: Record<string, string> = token === "" ? {} : { "x-nomad-token": token };
    // A signal for this request alone, so that its listeners are garbage-collected with it.
    const timeout = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
    const options = { signal: AbortSignal.any([signal, timeout]) };
    const response = await send(makeRequest({ url, headers }, options), region).catch((error: unknown) => {
      throw timeout.aborted ? errors.replicationSilent({ region, seconds: RESPONSE_TIMEOUT_MS / 1000 }, error) : error;
    });
    const text = await bodyText(response, RESPONSE_BYTES_MAX);
    if (response.status === 403)
      throw (isFederated(context.state.get("regions", region)) ? errors.regionDenied : errors.replicationDenied)({
        region,
      });
    if (response.status !== 200)
      throw errors.replicationRefused({ region, status: response.status, text: text.slice(0, 200) });
    const data = JSON.parse(text) as ReplicationResponse;
    const sourceID = data.Source?.ID ?? this.#gossipedID(region);
    if (sourceID === "") throw errors.unknownSource({ region });
    return { ...data, index: indexOf(response), sourceID };
  }

  /** For a region of 0.2.0 or earlier. The first release had no cluster IDs, so the region's name stands in. */
  #gossipedID(region: string): string {
    const servers = respondingServers(this.#options.context.members, region);
    return servers.length === 0 ? "" : (servers.find(({ cluster }) => cluster)?.cluster ?? region);
  }
}

const firstError = ({ results }: Run): string | undefined => [...results.values()].find(Boolean);
