import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import { readIfExists, writeDurably } from "@steppe/shared/small-file";

/** The identity that the controller assigned at registration. The token is a secret. */
export interface HostIdentity {
  readonly hostID: string;
  readonly hostToken: string;
}

/** Stores the host's identity across restarts of its agent. */
export class IdentityFile {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns undefined if the file is missing or invalid. */
  async load(): Promise<HostIdentity | undefined> {
    try {
      const { hostID, hostToken } = JSON.parse((await readIfExists(this.#path)) ?? "{}") as Partial<HostIdentity>;
      return typeof hostID === "string" && typeof hostToken === "string" ? { hostID, hostToken } : undefined;
    } catch (error) {
      if (error instanceof SyntaxError) return undefined;
      throw error;
    }
  }

  async save(identity: HostIdentity): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    await writeDurably(this.#path, JSON.stringify(identity));
  }

  get #path(): string {
    return join(this.#directory, "host.json");
  }
}
