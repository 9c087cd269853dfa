import { setMaxListeners } from "node:events";
import { readFileSync, statSync } from "node:fs";
import { rm } from "node:fs/promises";
import * as path from "node:path";

import { requestVault, VaultError } from "@steppe/api/vault";
import { writeTaskFile } from "@steppe/linux";
import { errorMessage, inBackground, Redactor } from "@steppe/shared";
import { type Vault, VAULT_IDENTITY_NAME } from "@steppe/structs";

import { addressProblem, vaultConnection, type VaultSettings } from "../../config/vault/settings.js";
import type { RecordPart } from "../../state/task-records.js";
import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import type { SecretSource } from "../../tasks/secret-source.js";
import { NotReady, type StopReason, type TaskContext, type TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { errors } from "./errors.js";
import { vaultEvent } from "./events.js";
import { ensureSecretBlocks, secretBlockValues } from "./secret-blocks.js";
import { type FetchedSecret, SecretCache, type SecretReader } from "./secret-cache.js";
import { fetchSecret } from "./secret-request.js";
import type { VaultSession } from "./session.js";
import { isRefusal, logIn, TokenRenewal, type VaultAuth } from "./task-token.js";
import { vaultFunctions } from "./vault-functions.js";

/** What the next agent needs to continue without a login and without new credentials. */
interface SavedSession {
  readonly auth: VaultAuth;
  readonly loggedInAtMs: number;
  readonly issued: Readonly<Record<string, FetchedSecret>>;
}

/** Gives a task with a `vault` block its token, the values of its `secret` blocks, and its templates' secrets. */
export class TokenHook implements TaskHook {
  readonly name = "vault";
  readonly needsDirectory = true;
  readonly secretSource: SecretSource;
  readonly #node: NodeContext;
  readonly #settings: VaultSettings;
  readonly #context: TaskContext;
  readonly #block: Vault;
  readonly #namespace: string;
  readonly #session: VaultSession;
  readonly #saved: RecordPart<SavedSession>;
  /** Where release 71f135ec kept the session, on the disk. */
  readonly #oldFile: string;
  readonly #cache: SecretCache;
  readonly #redactor = new Redactor();
  #renewal: TokenRenewal | undefined;
  #isLoaded = false;
  #isSpent = false;
  #onChange: (() => void) | undefined;

  constructor(node: NodeContext, settings: VaultSettings, context: TaskContext, block: Vault) {
    this.#node = node;
    this.#settings = settings;
    this.#context = context;
    this.#block = block;
    const connection = vaultConnection(settings, block.Namespace);
    this.#namespace = connection.namespace;
    const { signal } = context;
    // Every pending request listens, and a template can read any number of secrets at once.
    setMaxListeners(0, signal);
    this.#session = {
      request: (request) => requestVault(connection, { ...request, signal }),
      notify: (message) => context.emit(vaultEvent(this.#redactor.redact(message))),
      signal,
      clock: node.clock,
      random: node.random,
    };
    this.#saved = context.record("vault");
    this.#oldFile = `${context.directory.stateDirectory(context.task.Name)}.vault.json`;
    this.#cache = new SecretCache({
      session: this.#session,
      token: () => this.#token,
      onDenied: () => this.#renewal?.check(),
      onChange: () => this.#onChange?.(),
      onIssued: () => this.#recordIssued(),
    });
    const sourceOf = (reader: SecretReader): SecretSource => ({
      functions: (pass) => vaultFunctions(reader, this.#redactor, pass),
      redact: (message) => this.#redactor.redact(message),
      variables: () => this.#allVariables,
    });
    this.secretSource = {
      ...sourceOf(this.#cache),
      readItems: (path) => this.#readItems(path),
      preview: () => sourceOf(this.#cache.preview()),
      subscribe: (onChange) => (this.#onChange = onChange),
      retain: (keys) => this.#cache.retain(keys),
    };
  }

  get variables(): Record<string, string> | undefined {
    return this.#block.Env ? this.#allVariables : undefined;
  }

  get attributes(): Readonly<Record<string, string>> | undefined {
    return secretBlockValues(this.#context).value;
  }

  async ensure(): Promise<void> {
    const isFirst = !this.#isLoaded;
    if (isFirst) this.#load();
    const problem = addressProblem(this.#settings);
    if (problem !== undefined) throw errors.vaultUnusable({ reason: problem });
    if (!this.#saved.value || this.#isSpent) await this.#replaceToken();
    if (isFirst) {
      await this.#context.saveRecord();
      await rm(this.#oldFile, { force: true });
    }
    await ensureSecretBlocks(this.#context, (path) => this.#readItems(path));
  }

  /** The token is left to expire. Revoking it would also revoke credentials that the task has passed on. */
  stop(reason: StopReason): Promise<void> | undefined {
    return reason === "finished" ? rm(this.#oldFile, { force: true }) : undefined;
  }

  get #token(): string {
    return this.#saved.value?.auth.client_token ?? "";
  }

  get #allVariables(): Record<string, string> {
    return {
      ...(this.#token && { VAULT_TOKEN: this.#token }),
      ...(this.#namespace && { VAULT_NAMESPACE: this.#namespace }),
    };
  }

  /** Continues an earlier agent's session. This is synchronous, so that no template asks for a secret before it. */
  #load(): void {
    this.#isLoaded = true;
    const saved = this.#saved.value ?? (this.#context.running ? readOldSession(this.#oldFile) : undefined);
    if (!saved) return;
    this.#saved.set(saved);
    this.#redactor.add(saved.auth.client_token);
    this.#cache.restore(saved.issued);
    this.#keepAlive(saved.auth, Math.max(1, this.#node.clock.nowMs() - saved.loggedInAtMs));
  }

  async #replaceToken(): Promise<void> {
    const context = this.#context;
    const hadToken = this.#isSpent || context.running;
    const expiryMs = this.#renewal?.expiryMs ?? this.#node.clock.nowMs();
    const auth = await this.#logIn(hadToken);
    this.#redactor.add(auth.client_token);
    await this.#expose(auth.client_token);
    this.#isSpent = false;
    this.#saved.set({ auth, loggedInAtMs: this.#node.clock.nowMs(), issued: {} });
    this.#keepAlive(auth, 0);
    if (!hadToken) return;
    const { ChangeMode: given, ChangeSignal: signal } = this.#block;
    const mode = ["noop", "signal", "rolling"].includes(given) ? given : "restart";
    // The files are brought up to date first, so that a restarted task finds credentials of the new token.
    context.applyNewToken({ mode, signal, script: null, reason: "Vault: new Vault token acquired", expiryMs }, () =>
      this.#cache.refresh(expiryMs),
    );
    this.#recordIssued();
  }

  /** A task that has had a token must outlast any refusal. A new one need not. */
  async #logIn(outlastsRefusal: boolean): Promise<VaultAuth> {
    const { allocation, task, signal } = this.#context;
    const { jwt_auth_backend_path: authPath, create_from_role: defaultRole } = this.#settings;
    const identity = { AllocID: allocation.ID, TaskName: task.Name, IdentityName: VAULT_IDENTITY_NAME };
    try {
      const { JWT } = await waitUnlessAborted(signal, () => this.#node.signer.sign(identity));
      return await logIn(this.#session, authPath, this.#block.Role || defaultRole, JWT);
    } catch (error) {
      const reason = this.#redactor.redact(errorMessage(error));
      if (!outlastsRefusal && isRefusal(error)) throw errors.vaultLogin({ path: authPath, reason });
      throw new NotReady(vaultEvent(`Waiting for a Vault token: ${reason}`));
    }
  }

  #keepAlive(auth: VaultAuth, ageMs: number): void {
    if (this.#block.AllowTokenExpiration || !(auth.lease_duration > 0)) return;
    this.#renewal = new TokenRenewal(this.#session, auth, ageMs);
    inBackground(
      this.#renewal.spent.then(() => {
        this.#isSpent = true;
        this.#context.ensureAgain(this);
      }),
    );
  }

  /** Writes `private/vault_token`, and `secrets/vault_token` unless the job disables it. */
  async #expose(token: string): Promise<void> {
    const { directory, directories, task } = this.#context;
    const write = (folder: string, mode: number): Promise<void> =>
      writeTaskFile({ root: directory.root, path: path.join(folder, "vault_token"), content: token, mode });
    await write(directory.privateDirectory(task.Name), 0o600);
    if (!this.#block.DisableFile) await write(directories.secrets, 0o644);
  }

  /** The templates' next step saves the record, before it writes a file. */
  #recordIssued(): void {
    if (this.#saved.value) this.#saved.set({ ...this.#saved.value, issued: this.#cache.issued });
  }

  /** The response shows the version of the key/value store, so the block's `engine` is not needed. */
  async #readItems(path: string): Promise<Readonly<Record<string, unknown>>> {
    try {
      const secret = await fetchSecret(this.#session, this.#token, { kind: "read", path });
      const data = secret.exactData ?? secret.data ?? {};
      const isVersion2 = [data["data"], data["metadata"]].every((part) => typeof part === "object" && part !== null);
      return isVersion2 ? (data["data"] as Record<string, unknown>) : data;
    } catch (error) {
      if (error instanceof VaultError && error.status === 403) this.#renewal?.check();
      throw error;
    }
  }
}

/** Undefined if there is no readable file, in which case the task logs in again. */
function readOldSession(file: string): SavedSession | undefined {
  try {
    const { auth, issued } = JSON.parse(readFileSync(file, "utf8")) as SavedSession;
    return auth.client_token ? { auth, issued, loggedInAtMs: statSync(file).mtimeMs } : undefined;
  } catch {
    return undefined;
  }
}
