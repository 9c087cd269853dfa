// Connects a server's store of images to its disk, to the other servers, to the backups and to time.
import { Readable } from "node:stream";

import { ImageBackups, repositoryOf } from "@steppe/backup";
import { backupSecretsOf, backupSettingsOf } from "@steppe/leader";
import { diskSpace, type Restic } from "@steppe/linux";
import { peerRequest, raftIdOf } from "@steppe/peers";
import {
  type CopyStatus,
  type ImageHolder,
  type ImageServer,
  ImageStore,
  type ServerContext,
} from "@steppe/server-context";
import { BACKGROUND, inBackground } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import { parseBlobKey, STATE_SET } from "@steppe/structs";

import type { AgentParts } from "../parts.js";
import { openRestic } from "./backup.js";
import { imageSpace } from "./disk-room.js";
import type { PeerChannel } from "./problems.js";

const PATHS = {
  holdings: "/images/holdings",
  copy: "/images/copy",
  read: "/images/read",
  takeOver: "/images/take-over",
  offer: "/images/offer",
};
/** Until the response begins. A server responds to a request to copy after some seconds, also while it copies. */
const TIMEOUT_MS = 15_000;
/** An upload that stalls ends much sooner. */
const UPLOAD_TIMEOUT_MS = 6 * 3_600_000;
const CHECK_INTERVAL_MS = 2000;
/** A file that is lost is looked for in every pass, which must not run restic each time. */
const LISTING_MS = 5 * 60_000;
const MIB = 1024 * 1024;

export class ServerImages {
  readonly store: ImageStore;
  readonly backups: ImageBackups;
  #listing: { index: number; endMs: number; snapshots: ReturnType<Restic["snapshots"]> } | undefined;

  constructor(
    private readonly parts: AgentParts,
    private readonly peers: PeerChannel,
    state: ReadView,
    private readonly context: () => ServerContext,
  ) {
    const { configuration, directory, clock, wireClock, logger } = parts;
    const { namespace_max_mb: limitMB, gc_threshold: keepMs } = configuration.settings.server.images;
    const store = (this.store = new ImageStore({
      directory: directory.subdirectory("images"),
      serverName: configuration.name,
      space: async () => imageSpace(parts, (await diskSpace(parts.directory.path)).bytes),
      state,
      serverId: () => context().config.id,
      catchUp: () => context().raft.readIndex(),
      servers: () => this.#servers(),
      backupsOf: (key, signal) => this.#backupsOf(key, signal),
      limitBytes: limitMB * MIB,
      keepMs,
      clock,
      wireClock,
      logger,
    }));
    this.backups = new ImageBackups(state, store, (signal) => this.#repository(signal));
    const respond = (body: string | Readable) => ({ status: 200, headers: {}, body });
    const { routes } = peers;
    routes.set(PATHS.holdings, async (keys) =>
      respond(JSON.stringify(await store.holdings([keys].flat().map(checked)))),
    );
    routes.set(PATHS.copy, async (image) => respond(JSON.stringify(await store.copy(String(image)))));
    routes.set(PATHS.read, async (key) => respond(await store.readOwn(checked(key))));
    routes.set(PATHS.offer, async (ticket) => respond(await store.readOffer(String(ticket))));
    routes.set(PATHS.takeOver, async (body) => {
      const offer = body as Parameters<ImageHolder["takeOver"]>[0];
      return respond(JSON.stringify(await store.takeOver({ ...offer, key: checked(offer.key) })));
    });
  }

  /** Returns the function that stops it. */
  start(): () => Promise<void> {
    let running: Promise<void> | undefined;
    const check = (): void => {
      if (running || !this.store.isPassDue()) return;
      running = this.store.pass().finally(() => (running = undefined));
      inBackground(running);
    };
    const timer = this.parts.wireClock.every(CHECK_INTERVAL_MS, check, BACKGROUND);
    return async () => {
      timer.clear();
      await Promise.allSettled([this.store.stop(), running]);
    };
  }

  #servers(): ImageServer[] {
    const { raft, config } = this.context();
    return raft.configuration().map(({ id, name, voter }) => ({
      id,
      name,
      isVoter: voter,
      holder: id === config.id ? this.store : this.#holder(id),
    }));
  }

  #holder(id: string): ImageHolder {
    const json = async <T>(path: string, body: unknown): Promise<T> =>
      JSON.parse((await this.#call(id, path, body)) as string) as T;
    return {
      holdings: (keys) => json<string[]>(PATHS.holdings, keys),
      copy: (image) => json<CopyStatus>(PATHS.copy, image),
      readOwn: (key) => this.#call(id, PATHS.read, key) as Promise<Readable>,
      // A server that is silent fails the first call soon, so that another one is tried.
      takeOver: (offer) => json(PATHS.holdings, []).then(() => json<CopyStatus>(PATHS.takeOver, offer)),
      readOffer: (ticket) => this.#call(id, PATHS.offer, ticket) as Promise<Readable>,
    };
  }

  async #call(id: string, path: string, request: unknown): Promise<string | Readable> {
    const member = this.context()
      .members.members()
      .find((each) => each.id === id);
    if (member?.status !== "alive") throw new Error("it does not respond");
    const late = new AbortController();
    const timer = this.parts.wireClock.after(
      path === PATHS.takeOver ? UPLOAD_TIMEOUT_MS : TIMEOUT_MS,
      () => late.abort(),
      BACKGROUND,
    );
    const call = this.peers.transport.call(raftIdOf(id), peerRequest(path, request), late.signal);
    const { status, body } = await call.finally(() => timer.clear());
    if (body instanceof Readable) return body;
    if (status !== 200) throw new Error(body.toString());
    return body.toString();
  }

  #repository(signal: AbortSignal): Restic {
    const access = repositoryOf(backupSecretsOf(this.context()), STATE_SET.Namespace);
    return openRestic(access, signal, this.parts.directory.path);
  }

  async #backupsOf(key: string, signal: AbortSignal): Promise<(() => Readable)[]> {
    const { state, clock } = this.context();
    if (!backupSettingsOf(state)) return [];
    const [index, nowMs] = [state.tableIndex("backupSettings", "backupSets"), clock.monotonicMs()];
    if (this.#listing?.index !== index || nowMs >= this.#listing.endMs)
      this.#listing = { index, endMs: nowMs + LISTING_MS, snapshots: this.#repository(signal).snapshots() };
    const snapshots = await this.#listing.snapshots.catch((error: unknown) => {
      this.#listing = undefined;
      throw error;
    });
    return this.backups.copiesOf(key, snapshots, signal);
  }
}

function checked(key: unknown): string {
  if (typeof key !== "string" || !parseBlobKey(key)) throw new Error("this is not the key of an image's file");
  return key;
}
