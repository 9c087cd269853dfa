import { setMaxListeners } from "node:events";

import { requestVault, VaultError } from "@steppe/api/vault";
import { errorMessage } from "@steppe/shared";
import { type Vault, VAULT_IDENTITY_NAME } from "@steppe/structs";

import { errors } from "../../errors/index.js";
import type { SecretSource, SecretSubscriber } from "../../tasks/secret-source.js";
import type { StopReason, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { vaultEvent } from "./events.js";
import { Redactor } from "../../tasks/redactor.js";
import { hasVaultSecrets, readSecretBlocks, waitForSecretBlocks } from "./secret-blocks.js";
import { SecretCache } from "./secret-cache.js";
import { fetchSecret } from "./secret-request.js";
import type { VaultSession } from "./session.js";
import { addressProblem, vaultConnection, type VaultSettings } from "../../config/vault-settings.js";
import { TaskToken, type VaultAuth } from "./task-token.js";
import { TokenFiles } from "./token-files.js";
import { vaultFunctions } from "./vault-functions.js";

/** Gives a task with a `vault` block its token, the values of its `secret` blocks, and its templates' secrets. */
export class TokenHook implements TaskHook {
  readonly name = "vault";
  readonly needsDirectory = true;
  readonly secretSource: SecretSource;
  attributes: Readonly<Record<string, string>> | undefined;
  readonly #node: NodeContext;
  readonly #settings: VaultSettings;
  readonly #context: TaskContext;
  readonly #block: Vault;
  readonly #namespace: string;
  readonly #stop = new AbortController();
  readonly #session: VaultSession;
  readonly #files: TokenFiles;
  readonly #token: TaskToken;
  readonly #cache: SecretCache;
  readonly #redactor = new Redactor();
  #templates: SecretSubscriber | undefined;
  #resuming: Promise<void> | undefined;

  constructor(node: NodeContext, settings: VaultSettings, context: TaskContext, block: Vault) {
    this.#node = node;
    this.#settings = settings;
    this.#context = context;
    this.#block = block;
    const connection = vaultConnection(settings, block.Namespace);
    this.#namespace = connection.namespace;
    const { signal } = this.#stop;
    // Every pending request listens, and a template can read any number of secrets at once.
    setMaxListeners(0, signal);
    const session: VaultSession = (this.#session = {
      request: (request) => requestVault(connection, { ...request, signal }),
      notify: (message) => context.emit(vaultEvent(this.#redactor.redact(message))),
      signal,
      clock: node.clock,
      random: node.random,
    });
    this.#files = new TokenFiles(context);
    const identity = { AllocID: context.allocation.ID, TaskName: context.task.Name, IdentityName: VAULT_IDENTITY_NAME };
    this.#token = new TaskToken({
      session,
      authPath: settings.jwt_auth_backend_path,
      role: block.Role || settings.create_from_role,
      renews: !block.AllowTokenExpiration,
      identity: async () => (await node.signer.sign(identity)).JWT,
      store: (auth) => this.#store(auth),
      onReplaced: () => this.#onTokenReplaced(),
    });
    this.#cache = new SecretCache({
      session,
      token: () => this.#tokenText,
      onDenied: () => this.#token.check(),
      onChange: () => this.#templates?.onChange(),
      save: () => this.#save(this.#token.auth),
    });
    this.secretSource = {
      functions: (pass) => vaultFunctions(this.#cache, this.#redactor, pass),
      redact: (message) => this.#redactor.redact(message),
      variables: () => this.#allVariables,
      subscribe: (subscriber) => (this.#templates = subscriber),
      retain: (keys) => this.#cache.retain(keys),
    };
  }

  get variables(): Record<string, string> | undefined {
    return this.#block.Env ? this.#allVariables : undefined;
  }

  async prepare(): Promise<void> {
    const problem = addressProblem(this.#settings);
    if (problem !== undefined) throw errors.vaultUnusable({ reason: problem });
    // A recovered task can exit and restart before or during `restore`. Only one of the two may obtain the token.
    await (this.#resuming ??= Promise.resolve());
    const { signal } = this.#context;
    signal.throwIfAborted();
    // Only a start is cancelled by a kill. A running task needs its token until it has exited.
    const cancel = (): void => this.#stop.abort();
    signal.addEventListener("abort", cancel);
    try {
      await this.#token.acquire();
      signal.throwIfAborted();
      if (hasVaultSecrets(this.#context))
        this.attributes = await waitForSecretBlocks(this.#node, this.#context, (path) => this.#readItems(path));
    } finally {
      signal.removeEventListener("abort", cancel);
    }
  }

  async restore(): Promise<void> {
    await (this.#resuming ??= this.#resume());
    if (!hasVaultSecrets(this.#context)) return;
    // The running task has its values already, and a failure must not keep the later hooks from being restored.
    this.attributes = await readSecretBlocks(this.#context, (path) => this.#readItems(path)).catch(() => undefined);
  }

  /** The token is left to expire. Revoking it would also revoke credentials that the task has passed on. */
  stop(reason: StopReason): Promise<void> | undefined {
    this.#stop.abort();
    return reason === "finished" ? this.#files.removeSession() : undefined;
  }

  get #tokenText(): string {
    return this.#token.auth?.client_token ?? "";
  }

  get #allVariables(): Record<string, string> {
    return {
      ...(this.#tokenText && { VAULT_TOKEN: this.#tokenText }),
      ...(this.#namespace && { VAULT_NAMESPACE: this.#namespace }),
    };
  }

  async #resume(): Promise<void> {
    const saved = await this.#files.load();
    this.#cache.restore(saved?.issued ?? {});
    this.#redactor.add(saved?.auth.client_token);
    this.#token.resume(saved?.auth);
  }

  async #store(auth: VaultAuth): Promise<void> {
    this.#redactor.add(auth.client_token);
    await this.#files.expose(auth.client_token);
    await this.#save(auth);
  }

  /** A failure only costs a login after the next restart of the agent. */
  async #save(auth: VaultAuth | undefined): Promise<void> {
    if (auth === undefined || this.#stop.signal.aborted) return;
    await this.#files.save({ auth, issued: this.#cache.issued }).catch((error: unknown) => {
      const fields = { allocation: this.#context.allocation.ID, error: errorMessage(error) };
      this.#node.logger.warn("cannot save a task's Vault token", fields);
    });
  }

  /** The files are brought up to date first, so that a restarted task finds credentials of the new token. */
  async #onTokenReplaced(): Promise<void> {
    await this.#cache.refresh();
    await this.#templates?.renderNow();
    const { ChangeMode: mode, ChangeSignal: signal } = this.#block;
    if (mode === "noop" || this.#stop.signal.aborted) return;
    const reason = "Vault: new Vault token acquired";
    this.#context.applyChangeMode({
      mode: mode === "signal" || mode === "rolling" ? mode : "restart",
      signal,
      script: null,
      reason,
    });
  }

  /** The response shows the version of the key/value store, so the block's `engine` is not needed. */
  async #readItems(path: string): Promise<Readonly<Record<string, unknown>>> {
    try {
      const data = (await fetchSecret(this.#session, this.#tokenText, { kind: "read", path })).data ?? {};
      const isVersion2 = [data["data"], data["metadata"]].every((part) => typeof part === "object" && part !== null);
      return isVersion2 ? (data["data"] as Record<string, unknown>) : data;
    } catch (error) {
      if (error instanceof VaultError && error.status === 403) this.#token.check();
      throw error;
    }
  }
}
