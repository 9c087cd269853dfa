// Takes the server's part out of a data directory. The node's part stays: its ID, its tasks and its volumes.
import { createPrivateKey, randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { mkdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";

import { generateMachineKey } from "@steppe/access";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { openDataDirectoryToRead, writeNodeId } from "@steppe/storage";

import { MachineFiles, type MachineIdentity } from "./machine-files.js";

const SERVER_PART = [
  "raft",
  "state",
  "state.damaged",
  "keystore",
  "server",
  "snapshots",
  "archives",
  "backups",
  "images",
  "snapshot-name",
  "servers.json",
  "caught-up",
  "excluded.json",
  "quorum-alert.json",
];

/** It is written before anything else changes, so that the next run can finish an interrupted one. */
interface Intention {
  /** The machine's next identity. The key is in PEM. */
  readonly id: string;
  readonly key: string;
  /** The directory that gets the server's part. */
  readonly aside: string;
  readonly command: "init" | "join";
}

export class MachineReset {
  readonly identity: MachineIdentity;
  readonly #files: MachineFiles;

  private constructor(
    private readonly dataDir: string,
    private readonly intention: Intention,
  ) {
    this.identity = { id: intention.id, key: createPrivateKey(intention.key) };
    this.#files = new MachineFiles(dataDir);
  }

  /**
   * Resumes the command's unfinished reset, or plans one. A server that has lost its log must not vote again under its
   * ID, so a join takes a new identity. A new cluster can use the old one, by which the snapshot knows the node.
   */
  static async open(dataDir: string, command: Intention["command"]): Promise<MachineReset> {
    const text = await readIfExists(intentionFile(dataDir));
    const unfinished = text === undefined ? undefined : (JSON.parse(text) as Intention);
    if (unfinished?.command === command) return new MachineReset(dataDir, unfinished);
    const kept = command === "init" ? await new MachineFiles(dataDir).readIdentity() : undefined;
    const key = (kept?.key ?? generateMachineKey()).export({ type: "pkcs8", format: "pem" }).toString();
    const aside = `server.old-${randomUUID().slice(0, 8)}`;
    return new MachineReset(dataDir, { id: kept?.id ?? randomUUID(), key, aside, command });
  }

  /** Whether the last reset was finished with this join token. */
  static async isFinished(dataDir: string, tokenID: string): Promise<boolean> {
    return (await readIfExists(tokenIDFile(dataDir))) === tokenID;
  }

  /** Call this before the cluster learns of the identity. */
  save(): Promise<void> {
    return writeDurably(intentionFile(this.dataDir), JSON.stringify(this.intention));
  }

  /**
   * Returns where the server's part is now, if there was one. No agent starts while the key is missing, so none sees a
   * part of the change. @throws `directoryInUse` while an agent runs
   */
  async apply(configure: () => Promise<void>, tokenID = ""): Promise<string | undefined> {
    const { dataDir, intention } = this;
    const aside = join(dataDir, intention.aside);
    const lock = await openDataDirectoryToRead(dataDir);
    try {
      await this.save();
      // An agent may have run since an earlier attempt has written the key.
      if (intention.command === "init" || (await readIfExists(this.#files.keyFile)) !== intention.key) {
        for (const file of [this.#files.keyFile, this.#files.tokenFile]) await rm(file, { force: true });
        await this.#moveServerPart(aside);
        await writeNodeId(dataDir, intention.id);
        await configure();
        await writeDurably(this.#files.keyFile, intention.key);
      }
      await rm(intentionFile(dataDir));
      await writeDurably(tokenIDFile(dataDir), tokenID);
    } finally {
      await lock.close();
    }
    return existsSync(aside) ? aside : undefined;
  }

  async #moveServerPart(aside: string): Promise<void> {
    for (const name of SERVER_PART.filter((each) => existsSync(join(this.dataDir, each)))) {
      await mkdir(aside, { recursive: true, mode: 0o700 });
      const freeName = existsSync(join(aside, name)) ? `${name}.${randomUUID()}` : name;
      await rename(join(this.dataDir, name), join(aside, freeName));
    }
  }
}

const intentionFile = (dataDir: string): string => join(dataDir, "tls/reset.json");
const tokenIDFile = (dataDir: string): string => join(dataDir, "tls/reset-token-id");
