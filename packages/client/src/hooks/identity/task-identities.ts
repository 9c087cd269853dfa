import * as path from "node:path";

import type { TaskDirectories } from "@steppe/drivers";
import { findUser, joinInside, writeTaskFile } from "@steppe/linux";
import { Backoff, type Clock, errorMessage, inBackground, type Logger, type Random, type Timer } from "@steppe/shared";
import type { Allocation, Task } from "@steppe/structs";

import type { IdentitySigner, SignedIdentity } from "../../servers/identity-signer.js";
import { decodeIdentity } from "../../servers/node-proof.js";
import type { TaskChange } from "../../tasks/task-change.js";

type Identity = NonNullable<Task["Identity"]>;

const DEFAULT_NAME = "default";
/** Node's timers are limited to 2^31 ms, and renewing earlier than needed does no harm. */
const RENEWAL_MAX_MS = 7 * 24 * 3600_000;
const RENEWAL_MIN_MS = 1_000;
const KEY_CHECK_INTERVAL_MS = 5_000;

export interface TaskIdentitiesOptions {
  readonly allocation: Allocation;
  readonly task: Task;
  readonly directories: TaskDirectories;
  /** The task is isolated, so no other user can reach its secrets directory. */
  readonly isolated: boolean;
  readonly signer: IdentitySigner;
  readonly onChange: (change: TaskChange) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/**
 * A task's workload identities. They are signed before it starts, exposed as files or variables, and renewed in time.
 */
export class TaskIdentities {
  readonly #options: TaskIdentitiesOptions;
  readonly #tokens = new Map<string, SignedIdentity>();
  readonly #timers = new Map<string, Timer>();
  readonly #retry: Backoff;
  #acquireTimer: Timer | undefined;
  #stopped = false;
  #keysCheckedAtMs = -Infinity;

  constructor(options: TaskIdentitiesOptions) {
    this.#options = options;
    this.#retry = new Backoff({ minMs: 500, maxMs: 30_000, random: options.random });
  }

  /** Whether the job exposes any identity to the task. */
  get exposed(): boolean {
    const { Identity: own, Identities: others } = this.#options.task;
    return own?.Env === true || own?.File === true || (others ?? []).length > 0;
  }

  /** The task's token for this cluster's API. Empty until it has been signed. */
  get token(): string {
    return this.#tokens.get(DEFAULT_NAME)?.JWT ?? "";
  }

  /** The environment variables of identities with `env = true`. */
  get variables(): Record<string, string> {
    const variables: Record<string, string> = {};
    for (const [name, identity] of this.#all()) {
      const token = this.#tokens.get(name)?.JWT;
      if (identity.Env && token !== undefined)
        variables[name === DEFAULT_NAME ? "NOMAD_TOKEN" : `NOMAD_TOKEN_${name}`] = token;
    }
    return variables;
  }

  /** Requests and writes every identity that has no token yet. Rejects with the servers' error. */
  async acquire(): Promise<void> {
    await Promise.all(
      [...this.#all()].map(async ([name, identity]) => {
        if (!this.#tokens.has(name)) await this.#sign(name, identity);
      }),
    );
  }

  /** Like `acquire`, but after a failure it resolves and keeps trying in the background. */
  async acquireOrRetry(): Promise<void> {
    const { clock, logger, allocation, task } = this.#options;
    try {
      await this.acquire();
      this.#retry.reset();
    } catch (error) {
      const fields = { allocation: allocation.ID, task: task.Name, error: errorMessage(error) };
      if (this.#retry.isNewReason(fields.error)) logger.warn("a task has no identity yet", fields);
      if (this.#stopped) return;
      this.#acquireTimer = clock.after(this.#retry.nextMs(), () => inBackground(this.acquireOrRetry()), true);
    }
  }

  /**
   * Call this when the servers reject the task's token. Renews only the identities whose signing key has been removed,
   * because the rejection may be due to a policy, and a renewal can restart the task. Never rejects.
   */
  async renewRevoked(): Promise<void> {
    const { signer, clock, logger, allocation, task } = this.#options;
    if (clock.monotonicMs() - this.#keysCheckedAtMs < KEY_CHECK_INTERVAL_MS) return;
    this.#keysCheckedAtMs = clock.monotonicMs();
    try {
      const keyIDs = await signer.keyIDs();
      for (const [name, identity] of this.#all()) {
        const token = this.#tokens.get(name)?.JWT;
        if (this.#stopped || token === undefined || keyIDs.has(keyIdOf(token))) continue;
        const fields = { allocation: allocation.ID, task: task.Name, identity: name };
        logger.warn("renewing a task's identity, because its signing key was removed", fields);
        await this.#renew(name, identity);
      }
    } catch (error) {
      logger.debug("cannot check the keys of a task's identities", { error: errorMessage(error) });
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#acquireTimer?.clear();
    for (const timer of this.#timers.values()) timer.clear();
  }

  *#all(): Iterable<[string, Identity]> {
    const { Identity: own, Identities: others } = this.#options.task;
    if (own) yield [DEFAULT_NAME, own];
    for (const identity of others ?? []) yield [identity.Name, identity];
  }

  async #sign(name: string, identity: Identity): Promise<void> {
    const { signer, allocation, task, clock } = this.#options;
    const signed = await signer.sign({ AllocID: allocation.ID, TaskName: task.Name, IdentityName: name });
    this.#tokens.set(name, signed);
    if (identity.File) await this.#write(name, identity, signed.JWT);
    // The lifetime is measured by the clock that signed the identity, because this machine's clock may be wrong.
    const issuedAt = decodeIdentity(signed.JWT)?.claims["iat"];
    const leftMs = Date.parse(signed.Expiration) - (typeof issuedAt === "number" ? issuedAt * 1000 : clock.nowMs());
    // Renew at half of the lifetime, with jitter to spread out identities that were signed together.
    const delayMs = leftMs * (0.5 + 0.1 * this.#options.random.next());
    this.#schedule(name, identity, Math.min(RENEWAL_MAX_MS, Math.max(RENEWAL_MIN_MS, delayMs)));
  }

  #schedule(name: string, identity: Identity, delayMs: number): void {
    if (this.#stopped) return;
    this.#timers.get(name)?.clear();
    this.#timers.set(
      name,
      this.#options.clock.after(delayMs, () => inBackground(this.#renew(name, identity)), true),
    );
  }

  async #renew(name: string, identity: Identity): Promise<void> {
    const { logger, allocation, task, onChange } = this.#options;
    try {
      await this.#sign(name, identity);
      this.#retry.reset();
      const { ChangeMode: mode, ChangeSignal: signal } = identity;
      if (mode === "restart" || mode === "signal")
        onChange({ mode, signal, script: null, reason: `identity ${JSON.stringify(name)} was renewed` });
    } catch (error) {
      const fields = { allocation: allocation.ID, task: task.Name, identity: name, error: errorMessage(error) };
      logger.warn("cannot renew a task's identity", fields);
      this.#schedule(name, identity, this.#retry.nextMs());
    }
  }

  async #write(name: string, identity: Identity, token: string): Promise<void> {
    const { directories, isolated, task } = this.#options;
    const usual = name === DEFAULT_NAME ? "secrets/nomad_token" : `secrets/nomad_${name}.jwt`;
    const file = joinInside(directories.task, identity.Filepath || usual);
    await writeTaskFile({
      root: path.dirname(directories.shared),
      path: file,
      content: token,
      mode: isolated ? 0o644 : 0o600,
      owner: !isolated && task.User !== "" ? await findUser(task.User) : undefined,
    });
  }
}

function keyIdOf(jwt: string): string {
  const [header = ""] = jwt.split(".", 1);
  return (JSON.parse(Buffer.from(header, "base64url").toString()) as { kid?: string }).kid ?? "";
}
