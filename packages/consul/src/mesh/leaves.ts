import type { ServerContext } from "@steppe/server-context";
import { Mutex } from "@steppe/shared";
import { type MeshAuthority, type MeshLeaf, serviceUri } from "@steppe/structs";
import type { Signer } from "@steppe/peers/signing";

import { errors } from "../errors.js";
import { Waiters } from "../waiters.js";
import { durationMs } from "./authority-settings.js";
import {
  activeRootOf,
  activeSigner,
  authorityOf,
  BACKDATED_MS,
  certificateTime,
  generateKey,
  loadCertificates,
  withColons,
} from "./authority.js";

/** About 40 MB. A leaf that is dropped from the cache stays valid, and its holder gets another one. */
const CACHED_MAX = 20_000;
/** How long a follower waits for the authority that the leader has just created. */
const REPLICATION_WAIT_MS = 10_000;
/** Timers do not follow a step of the time of day, so a waiting request compares the times this often. */
const RECHECK_MS = 60_000;

export interface IssuedLeaf {
  readonly leaf: MeshLeaf;
  readonly rootID: string;
  readonly renewAtMs: number;
}

/**
 * Signs the certificates of services, and keeps each until it is due for renewal. Leaves are no part of the state, so
 * every server signs by itself, also while the region has no leader.
 */
export class Leaves {
  readonly #context: ServerContext;
  readonly #create: () => Promise<void>;
  /** By holder and service, oldest first. */
  readonly #cache = new Map<string, IssuedLeaf>();
  readonly #authorityChanges: Waiters;
  readonly #subscriptions: readonly (() => void)[];
  #signer: { readonly rootID: string; readonly signer: Signer } | undefined;
  #creating: Promise<void> | undefined;
  /** After a rotation all holders come at once. They are served one by one, so that other requests are not delayed. */
  readonly #renewals = new Mutex();

  /** `create` has the leader create the authority. */
  constructor(context: ServerContext, create: () => Promise<void>) {
    const { state, clock } = context;
    this.#context = context;
    this.#create = create;
    this.#authorityChanges = new Waiters(clock);
    this.#subscriptions = [
      state.subscribe((changes) => {
        if (changes.some(({ table }) => table === "meshAuthority")) this.#authorityChanges.wake();
      }),
      state.onRestore(() => this.#authorityChanges.wake()),
    ];
  }

  stop(): void {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  /** The authority, which is created on its first use. @throws `authorityUnavailable` */
  async authority(): Promise<MeshAuthority> {
    const { state } = this.#context;
    if (authorityOf(state) === undefined)
      await (this.#creating ??= this.#create().finally(() => (this.#creating = undefined)));
    if (authorityOf(state) === undefined) await this.#authorityChanges.next(REPLICATION_WAIT_MS, undefined);
    const authority = authorityOf(state);
    if (authority === undefined) throw errors.authorityUnavailable({ reason: "this server is behind the leader" });
    return authority;
  }

  /** The holder's leaf for a service. Different holders never share a key. */
  async current(holder: string, service: string): Promise<IssuedLeaf> {
    const key = `${holder}\0${service}`;
    const cached = this.#cache.get(key);
    if (cached !== undefined && !this.#isDue(cached)) return cached;
    await this.authority();
    return this.#renewals.run(() => this.#renew(key, service));
  }

  /** Waits until the leaf is due for renewal. Returns false on timeout, or if the signal aborts. */
  async untilDue(issued: IssuedLeaf, waitMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock } = this.#context;
    const endMs = clock.monotonicMs() + waitMs;
    while (!this.#isDue(issued)) {
      const remainingMs = endMs - clock.monotonicMs();
      if (remainingMs <= 0 || signal?.aborted === true) return false;
      await this.#authorityChanges.next(Math.min(remainingMs, issued.renewAtMs - clock.nowMs(), RECHECK_MS), signal);
    }
    return true;
  }

  #isDue({ rootID, renewAtMs }: IssuedLeaf): boolean {
    const authority = authorityOf(this.#context.state);
    return authority === undefined || activeRootOf(authority).ID !== rootID || this.#context.clock.nowMs() >= renewAtMs;
  }

  async #renew(key: string, service: string): Promise<IssuedLeaf> {
    const before = this.#cache.get(key);
    if (before !== undefined && !this.#isDue(before)) return before;
    const issued = await this.#issue(await this.authority(), service, before?.leaf.ModifyIndex ?? 0);
    this.#cache.delete(key);
    const [oldest] = this.#cache.keys();
    if (oldest !== undefined && this.#cache.size >= CACHED_MAX) this.#cache.delete(oldest);
    this.#cache.set(key, issued);
    return issued;
  }

  async #issue(authority: MeshAuthority, service: string, previousIndex: number): Promise<IssuedLeaf> {
    const { clock, random, config } = this.#context;
    const root = activeRootOf(authority);
    if (this.#signer?.rootID !== root.ID)
      this.#signer = { rootID: root.ID, signer: await activeSigner(this.#context, authority) };
    const { signer } = this.#signer;
    const { sign } = await loadCertificates();
    const key = await generateKey();
    const nowMs = clock.nowMs();
    const lifeMs = durationMs(authority.Config, "LeafCertTTL");
    const [notBeforeMs, notAfterMs] = [nowMs - BACKDATED_MS, nowMs + lifeMs];
    const { TrustDomain: trustDomain } = authority;
    const uri = serviceUri({ trustDomain, datacenter: config.region, service });
    // A common name has at most 64 characters. Peers read only the URI.
    const commonName = `${service.replace(/[^\w-]/g, "").slice(0, 32)}.svc.default.${trustDomain.slice(0, 8)}.consul`;
    const names = [{ type: "url", value: uri }] as const;
    const certificate = await sign(signer, { commonName, names, key, isAuthority: false, notBeforeMs, notAfterMs });
    // The index is the time, so that it also grows for a client that changes to another server.
    const index = Math.max(Math.floor(nowMs), previousIndex + 1);
    const leaf: MeshLeaf = {
      SerialNumber: withColons(certificate.serialNumber),
      CertPEM: [certificate.pem, ...(root.IntermediateCerts ?? [])].join(""),
      PrivateKeyPEM: key.export({ type: "sec1", format: "pem" }).toString(),
      Service: service,
      ServiceURI: uri,
      ValidAfter: certificateTime(notBeforeMs),
      ValidBefore: certificateTime(notAfterMs),
      CreateIndex: index,
      ModifyIndex: index,
    };
    // Leaves that were signed together are not renewed together.
    return { leaf, rootID: root.ID, renewAtMs: nowMs + lifeMs * (0.6 + 0.3 * random.next()) };
  }
}
