import { createPrivateKey, type KeyObject } from "node:crypto";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";

import { generateMachineKey } from "@steppe/access";
import { defineErrors } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { openDataDirectory, readNodeId } from "@steppe/storage";
import { decode, type MachineCertificate, MachineCertificateSchema } from "@steppe/structs";

const errors = defineErrors({
  keyDamaged: {
    message:
      "The machine's key {path} is damaged. Restore it from a backup, or run `steppe cluster join -reset` with a new token",
  },
});

export interface MachineIdentity {
  readonly id: string;
  readonly key: KeyObject;
}

/** The files in `DATA_DIR/tls` of an agent with `tls.managed`. `cluster init` and `cluster join` write the first. */
export class MachineFiles {
  readonly #dataDir: string;
  readonly keyFile: string;
  readonly certificateFile: string;
  /** The trusted roots, for the tools on this machine. */
  readonly caFile: string;
  /** On a server: root's management token. */
  readonly tokenFile: string;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    this.keyFile = join(dataDir, "tls/key.pem");
    this.certificateFile = join(dataDir, "tls/certificate.json");
    this.caFile = join(dataDir, "tls/ca.pem");
    this.tokenFile = join(dataDir, "tls/token");
  }

  /** @throws `keyDamaged` */
  async readIdentity(): Promise<MachineIdentity | undefined> {
    const [pem, id] = [await readIfExists(this.keyFile), await readNodeId(this.#dataDir)];
    try {
      return pem === undefined || id === undefined ? undefined : { id, key: createPrivateKey(pem) };
    } catch {
      throw errors.keyDamaged({ path: this.keyFile });
    }
  }

  /** Creates the data directory and the machine's key, unless they exist. */
  async ensureIdentity(): Promise<MachineIdentity> {
    const existing = await this.readIdentity();
    if (existing !== undefined) return existing;
    const directory = await openDataDirectory(this.#dataDir);
    try {
      const key = generateMachineKey();
      await mkdir(directory.subdirectory("tls"), { recursive: true, mode: 0o700 });
      await writeDurably(this.keyFile, key.export({ type: "pkcs8", format: "pem" }).toString());
      return { id: directory.nodeId, key };
    } finally {
      await directory.close();
    }
  }

  /** A damaged file counts as missing, because the key and `caFile` are enough to get another certificate. */
  async readCertificate(): Promise<MachineCertificate | undefined> {
    const text = await readIfExists(this.certificateFile);
    try {
      return text === undefined ? undefined : decode(MachineCertificateSchema, JSON.parse(text));
    } catch {
      return undefined;
    }
  }

  async writeCertificate(certificate: MachineCertificate): Promise<void> {
    await writeDurably(this.caFile, certificate.RootCertificates, { isShared: true });
    await writeDurably(this.certificateFile, JSON.stringify(certificate), { isShared: true });
  }
}
