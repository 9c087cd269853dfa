import { findUser, joinInside, writeTaskFile } from "@steppe/linux";
import { errorMessage } from "@steppe/shared";
import type { Task } from "@steppe/structs";

import { decodeIdentity } from "../../servers/node-proof.js";
import { isOutage } from "../../servers/server-pool.js";
import type { RecordPart } from "../../state/task-records.js";
import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import { type Deadline, deadlineIn, remainingMs } from "../../tasks/deadline.js";
import * as events from "../../tasks/task-events.js";
import { type HookProvider, NotReady, type TaskContext, type TaskCredentials, type TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";

type Identity = NonNullable<Task["Identity"]>;

const DEFAULT_NAME = "default";
/** Node's timers are limited to 2^31 ms, and renewing earlier than needed does no harm. */
const RENEWAL_MAX_MS = 7 * 24 * 3600_000;
const RENEWAL_MIN_MS = 1_000;
const KEY_CHECK_INTERVAL_MS = 5_000;

/** Obtains and renews a task's workload identities, and provides the default one to other hooks as credentials. */
export function identityHook(node: NodeContext): HookProvider {
  return { forTask: (context) => new IdentityHook(node, context) };
}

class IdentityHook implements TaskHook, TaskCredentials {
  readonly name = "identity";
  readonly credentials = this;
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  readonly #tokens: RecordPart<Readonly<Record<string, { readonly jwt: string; readonly renewAt: Deadline }>>>;
  /** Tokens that have expired, or whose signing key has been removed. */
  readonly #revoked = new Set<string>();
  #keysCheckedAtMs = -Infinity;

  constructor(node: NodeContext, context: TaskContext) {
    this.#node = node;
    this.#context = context;
    this.#tokens = context.record("identity");
  }

  /** The job exposes an identity to the task. */
  get needsDirectory(): boolean {
    const { Identity: own, Identities: others } = this.#context.task;
    return own?.Env === true || own?.File === true || (others ?? []).length > 0;
  }

  /** A token that is due for renewal is still valid. Hooks that lack one wait for it only if they send a request. */
  get optional(): boolean {
    return !this.needsDirectory || this.#all().every(([name]) => this.#tokens.value?.[name]);
  }

  get token(): string {
    return this.#tokens.value?.[DEFAULT_NAME]?.jwt ?? "";
  }

  get variables(): Record<string, string> {
    const variables: Record<string, string> = {};
    for (const [name, identity] of this.#all()) {
      const token = this.#tokens.value?.[name]?.jwt;
      if (identity.Env && token !== undefined)
        variables[name === DEFAULT_NAME ? "NOMAD_TOKEN" : `NOMAD_TOKEN_${name}`] = token;
    }
    return variables;
  }

  async ensure(): Promise<void> {
    if (!this.needsDirectory && !this.#context.needsCredentials) return;
    const results = await Promise.allSettled(this.#all().map(([name, identity]) => this.#ensureToken(name, identity)));
    const failure = results.find((result) => result.status === "rejected");
    if (!failure) return;
    // An outage of the servers uses no restart attempt.
    if (isOutage(failure.reason)) throw new NotReady(events.hookFailure(this.name, "no server answers"));
    throw Object.assign(failure.reason as Error, { recoverable: true });
  }

  /** Renews only tokens that are invalid: a policy may be the cause, and a renewal can restart the task. */
  async renewRevoked(): Promise<boolean> {
    const { signer, clock, logger } = this.#node;
    if (this.#revoked.size > 0 || clock.monotonicMs() - this.#keysCheckedAtMs < KEY_CHECK_INTERVAL_MS)
      return this.#revoked.size > 0;
    this.#keysCheckedAtMs = clock.monotonicMs();
    try {
      const [keyIDs, serverTimeMs] = [await signer.keyIDs(), await this.#serverTimeMs()];
      for (const [identity, { jwt }] of Object.entries(this.#tokens.value ?? {})) {
        const hasExpired = claimedTimeMs(jwt, "exp") <= serverTimeMs;
        if (keyIDs.has(keyIdOf(jwt)) && !hasExpired) continue;
        const fields = { allocation: this.#context.allocation.ID, task: this.#context.task.Name, identity };
        logger.warn(
          `renewing a task's identity, because ${hasExpired ? "it has expired" : "its signing key was removed"}`,
          fields,
        );
        this.#revoked.add(jwt);
        this.#context.ensureAgain(this);
      }
    } catch (error) {
      logger.debug("cannot check the keys of a task's identities", { error: errorMessage(error) });
    }
    return this.#revoked.size > 0;
  }

  /**
   * A step of the clocks can end a token long before its renewal. This machine's clock may be the wrong one, so it only
   * raises the suspicion, and a new signature shows the servers' time. NaN without a suspicion.
   */
  async #serverTimeMs(): Promise<number> {
    const { signer, clock } = this.#node;
    const { allocation, task } = this.#context;
    const tokens = Object.entries(this.#tokens.value ?? {});
    const [IdentityName] = tokens.find(([, { jwt }]) => claimedTimeMs(jwt, "exp") <= clock.nowMs()) ?? [];
    if (IdentityName === undefined) return NaN;
    return claimedTimeMs((await signer.sign({ AllocID: allocation.ID, TaskName: task.Name, IdentityName })).JWT, "iat");
  }

  #all(): [string, Identity][] {
    const { Identity: own, Identities: others } = this.#context.task;
    const named = (others ?? []).map((identity): [string, Identity] => [identity.Name, identity]);
    return own ? [[DEFAULT_NAME, own], ...named] : named;
  }

  async #ensureToken(name: string, identity: Identity): Promise<void> {
    const { signer, clock, random } = this.#node;
    const context = this.#context;
    const known = this.#tokens.value?.[name];
    const validMs = known && !this.#revoked.has(known.jwt) ? remainingMs(clock, known.renewAt) : 0;
    if (validMs > 0) return context.ensureAgain(this, validMs);
    const request = { AllocID: context.allocation.ID, TaskName: context.task.Name, IdentityName: name };
    const { JWT: jwt, Expiration: expiration } = await waitUnlessAborted(context.signal, () => signer.sign(request));
    if (identity.File) await this.#write(name, identity, jwt);
    // The lifetime is measured by the clock that signed the identity, because this machine's clock may be wrong.
    const lifetimeMs = Date.parse(expiration) - (claimedTimeMs(jwt, "iat") || clock.nowMs());
    // Renew at half of the lifetime, with jitter. A running task without a record holds a token that may be that old.
    const share = (!known && context.running ? 0.25 : 0.5) + 0.1 * random.next();
    const renewAt = deadlineIn(clock, Math.min(RENEWAL_MAX_MS, Math.max(RENEWAL_MIN_MS, lifetimeMs * share)));
    this.#tokens.set({ ...this.#tokens.value, [name]: { jwt, renewAt } });
    context.ensureAgain(this, renewAt.lengthMs);
    if (!known) return;
    const validForMs = claimedTimeMs(known.jwt, "exp") - claimedTimeMs(jwt, "iat");
    const expiryMs = this.#revoked.delete(known.jwt) ? 0 : clock.nowMs() + (validForMs || 0);
    const { ChangeMode: mode, ChangeSignal: signal } = identity;
    const reason = `identity ${JSON.stringify(name)} was renewed`;
    context.applyNewToken({ mode, signal, script: null, reason, expiryMs });
  }

  async #write(name: string, identity: Identity, token: string): Promise<void> {
    const { directory, directories, isolated, task } = this.#context;
    const usual = name === DEFAULT_NAME ? "secrets/nomad_token" : `secrets/nomad_${name}.jwt`;
    await writeTaskFile({
      root: directory.root,
      path: joinInside(directories.task, identity.Filepath || usual),
      content: token,
      // No other user can reach the secrets directory of an isolated task.
      mode: isolated ? 0o644 : 0o600,
      owner: !isolated && task.User !== "" ? await findUser(task.User) : undefined,
    });
  }
}

/** NaN if the token lacks the claim. */
const claimedTimeMs = (jwt: string, claim: "iat" | "exp"): number => Number(decodeIdentity(jwt)?.claims[claim]) * 1000;

function keyIdOf(jwt: string): string {
  const [header = ""] = jwt.split(".", 1);
  return (JSON.parse(Buffer.from(header, "base64url").toString()) as { kid?: string }).kid ?? "";
}
