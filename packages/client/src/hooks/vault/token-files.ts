import { mkdir, readFile, rm } from "node:fs/promises";
import * as path from "node:path";

import { writeTaskFile } from "@steppe/linux";

import type { TaskContext } from "../hook.js";
import type { FetchedSecret } from "./secret-cache.js";
import type { VaultAuth } from "./task-token.js";

/** What the next agent needs to continue without a login and without new credentials. */
export interface SavedSession {
  readonly auth: VaultAuth;
  readonly issued: Readonly<Record<string, FetchedSecret>>;
}

/** The files that hold a task's Vault token. */
export class TokenFiles {
  readonly #context: TaskContext;
  /** Next to the driver's state. The agent never reads a token back from a directory that the task can change. */
  readonly #sessionFile: string;
  #saving: Promise<unknown> = Promise.resolve();

  constructor(context: TaskContext) {
    this.#context = context;
    this.#sessionFile = `${context.directory.stateDirectory(context.task.Name)}.vault.json`;
  }

  /** Writes `private/vault_token`, and `secrets/vault_token` unless the job disables it. */
  async expose(token: string): Promise<void> {
    const { directory, directories, task } = this.#context;
    const write = (folder: string, mode: number): Promise<void> =>
      writeTaskFile({ root: directory.root, path: path.join(folder, "vault_token"), content: token, mode });
    await write(path.join(directories.task, "private"), 0o600);
    if (!task.Vault?.DisableFile) await write(directories.secrets, 0o644);
  }

  /** Undefined if there is no readable file, in which case the task logs in again. */
  async load(): Promise<SavedSession | undefined> {
    try {
      const saved = JSON.parse(await readFile(this.#sessionFile, "utf8")) as SavedSession;
      return typeof saved.auth.client_token === "string" ? saved : undefined;
    } catch {
      return undefined;
    }
  }

  save(session: SavedSession): Promise<void> {
    const folder = path.dirname(this.#sessionFile);
    const file = { root: path.dirname(folder), path: this.#sessionFile, content: JSON.stringify(session), mode: 0o600 };
    return this.#inOrder(async () => {
      await mkdir(folder, { recursive: true });
      await writeTaskFile(file);
    });
  }

  removeSession(): Promise<void> {
    return this.#inOrder(() => rm(this.#sessionFile, { force: true }));
  }

  #inOrder(step: () => Promise<void>): Promise<void> {
    const result = this.#saving.then(step);
    this.#saving = result.catch(() => undefined);
    return result;
  }
}
