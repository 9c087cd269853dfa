import { nowNs, NS_PER_MS, yieldToEventLoop } from "@steppe/shared";
import { encryptsSecretRows, HTTPS_TABLES, NO_ROOT_KEY } from "@steppe/state";
import {
  ALERTS_KEY,
  BACKUP_SETTINGS_KEY,
  type EncryptedVariable,
  MACHINE_AUTHORITY_KEY,
  MESH_AUTHORITY_KEY,
  type RootKey,
} from "@steppe/structs";

import {
  activeFromMs,
  canEncryptVolumes,
  decryptRunOutput,
  encryptRunOutput,
  encryptsAuthority,
  encryptVolume,
  httpsSecretOf,
  keyringErrors,
  KeyState,
  neededRootKeys,
  sealingKeys,
  signaturesEndMs,
  variableContext,
  withHttpsSecret,
} from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { fingerprintOf, type Member } from "@steppe/peers";
import { type LoopQueue, type LoopRun, type Pace, type Reconciler, TICK } from "../loops/leader-loop.js";

type KeyringContext = Pick<
  ServerContext,
  "state" | "clock" | "random" | "logger" | "propose" | "raft" | "members" | "keyring" | "operations" | "config"
>;

const INTERVAL_MS = 2000;
const VARIABLES_PER_COMMAND = 100;
const VOLUMES_PER_COMMAND = 20;
const CERTIFICATES_PER_COMMAND = 20;
const RUNS_PER_COMMAND = 20;

/**
 * Manages the root keys: creates the first one, wraps them for new servers, activates prepublished keys on schedule,
 * prepublishes the next key halfway through the active one's period, re-encrypts variables after a full rotation,
 * encrypts CSI volumes, the output of runs and the keys of the ingress with the active key, and deletes unused keys.
 */
export class KeyringManager implements Reconciler {
  readonly name = "keyring";
  readonly pace: Pace = { intervalMs: INTERVAL_MS };
  readonly #context: KeyringContext;
  /** The key that this server cannot open and has warned of. The warning would otherwise fill the log. */
  #warnedKeyId: string | undefined;

  constructor(context: KeyringContext) {
    this.#context = context;
  }

  start(queue: LoopQueue): void {
    queue.enqueue(TICK);
  }

  async reconcile(_keys: readonly string[], { signal }: LoopRun): Promise<void> {
    const keys = [...this.#context.state.scan("rootKeys")];
    const active = keys.find((key) => key.State === KeyState.active);
    if (active === undefined) return this.#createFirst(signal);
    await shareRootKeys(this.#context);
    if ((await this.#transferIfUnable()) || !this.#context.keyring.canOpen(active)) return;
    await this.#rekeySingleRows(active);
    await this.#encryptVolumes(keys, signal);
    await this.#rekeyRunOutputs(keys, signal);
    await this.#rekeyHttps(keys, signal);
    const nowMs = this.#context.clock.nowMs();
    const rotationMs = this.#context.config.settings.root_key_rotation_threshold;
    const waiting = keys.filter((key) => key.State === KeyState.prepublished);
    // An operator may rotate because keys have leaked, so a key that was prepublished before that must never sign.
    const superseded = waiting.find((key) => key.CreateTime < active.CreateTime);
    if (superseded !== undefined) return this.#delete(superseded);
    // A leader whose clock was far ahead leaves times that hold up the next rotation until then. If the active key
    // was also made in the future, this server's clock may be the wrong one.
    const isFarAhead = (timeNs: number): boolean =>
      timeNs / NS_PER_MS > nowMs + rotationMs && active.CreateTime / NS_PER_MS <= nowMs;
    const misdated = waiting.find((key) => isFarAhead(key.CreateTime));
    if (misdated !== undefined) return this.#delete(misdated);
    if (isFarAhead(active.PublishTime)) return this.#activate(active);
    const due = waiting.find((key) => activeFromMs(key) <= nowMs);
    if (due !== undefined) return this.#activate(due);
    if (waiting.length === 0 && activeFromMs(active) + rotationMs / 2 <= nowMs)
      await this.#prepublish(rotationMs / 2, signal);
    for (const key of keys) {
      if (key.State === KeyState.rekeying) await this.#rekey(key, signal);
      else if (key.State === KeyState.inactive && signaturesEndMs(key, keys, rotationMs) <= nowMs)
        await this.#delete(key);
    }
  }

  async #createFirst(signal: AbortSignal): Promise<void> {
    const { keyring, random, clock, propose, logger } = this.#context;
    const key = await keyring.generate(random.uuid(), clock, sealingKeys(this.#context));
    if (signal.aborted) return;
    const { result } = await propose("rootKeyUpsert", { key, previous: KeyState.inactive, onlyIfNone: true });
    if (result.written) logger.info("keyring: the cluster's first root key was made", { key: key.KeyID });
  }

  /**
   * Only the leader can seal keys for the others. If it cannot open a needed key, it transfers leadership to a server
   * that can. Returns whether it did.
   */
  async #transferIfUnable(): Promise<boolean> {
    const { raft, members, operations, logger, config, keyring, state } = this.#context;
    const sealed = neededRootKeys(state).filter((key) => !keyring.canOpen(key));
    const [first] = sealed;
    if (first === undefined) return false;
    if (this.#warnedKeyId !== first.KeyID)
      logger.warn(`keyring: ${keyringErrors.keyUnavailable({ id: first.KeyID }).message}`);
    this.#warnedKeyId = first.KeyID;
    const voters = new Set(raft.configuration().flatMap((peer) => (peer.voter ? [peer.id] : [])));
    const candidate = members
      .members()
      .filter((member) => voters.has(member.id) && member.id !== config.id && member.status === "alive")
      .find((member) => sealed.some((key) => canOpen(member, key)));
    if (candidate !== undefined) await operations.transferLeadership(candidate.id);
    return candidate !== undefined;
  }

  async #activate(key: RootKey): Promise<void> {
    const activated = { ...key, State: KeyState.active, PublishTime: nowNs(this.#context.clock) };
    await this.#context.propose("rootKeyUpsert", { key: activated, previous: KeyState.inactive });
  }

  /** Verifiers fetch the public keys on their own schedule: they must have a key before they see its signature. */
  async #prepublish(aheadMs: number, signal: AbortSignal): Promise<void> {
    const { keyring, random, clock, propose, logger, state } = this.#context;
    const activeID = keyring.active().KeyID;
    const made = await keyring.generate(random.uuid(), clock, sealingKeys(this.#context));
    // Generating takes a while: an operator may have rotated meanwhile.
    if (signal.aborted || state.get("rootKeys", activeID)?.State !== KeyState.active) return;
    const key = { ...made, State: KeyState.prepublished, PublishTime: nowNs(clock) + aheadMs * NS_PER_MS };
    await propose("rootKeyUpsert", { key, previous: KeyState.inactive });
    logger.info("keyring: published the next root key", {
      key: key.KeyID,
      signs: new Date(activeFromMs(key)).toISOString(),
    });
  }

  /** Re-encrypts all variables of `key` with the active key. */
  async #rekey(key: RootKey, signal: AbortSignal): Promise<void> {
    const { state, propose } = this.#context;
    for (;;) {
      const rows = state.byIndex("variables", "byKey", key.KeyID).slice(0, VARIABLES_PER_COMMAND);
      if (signal.aborted) return;
      if (rows.length === 0) break;
      await propose("variableRekey", { variables: rows.map((row) => this.#reencrypted(row)) });
      await yieldToEventLoop(this.#context.clock);
    }
    const done = state.get("rootKeys", key.KeyID);
    if (done && !this.#encryptsRows(key))
      await propose("rootKeyUpsert", { key: { ...done, State: KeyState.inactive }, previous: KeyState.inactive });
  }

  /** Keeps the keys of the authorities, and the settings of alerts and backups, encrypted with the active key. */
  async #rekeySingleRows({ KeyID }: RootKey): Promise<void> {
    const { state, keyring, propose } = this.#context;
    const rekeyed = <Row extends { KeyID: string; Data: string }>(row: Row | undefined, name: string) => {
      const previous = row && state.get("rootKeys", row.KeyID);
      if (!row || !previous || previous.KeyID === KeyID || !keyring.canOpen(previous)) return undefined;
      return { ...row, KeyID, Data: keyring.encrypt(KeyID, keyring.decrypt(previous.KeyID, row.Data, name), name) };
    };
    const ofMesh = rekeyed(state.get("meshAuthority", MESH_AUTHORITY_KEY), MESH_AUTHORITY_KEY);
    if (ofMesh) await propose("meshAuthoritySet", { authority: ofMesh });
    const ofMachines = rekeyed(state.get("machineAuthority", MACHINE_AUTHORITY_KEY), MACHINE_AUTHORITY_KEY);
    if (ofMachines) await propose("machineAuthoritySet", { authority: ofMachines });
    const alerts = rekeyed(state.get("alerts", ALERTS_KEY), ALERTS_KEY);
    if (alerts) await propose("alertsSet", { alerts });
    const settings = rekeyed(state.get("backupSettings", BACKUP_SETTINGS_KEY), BACKUP_SETTINGS_KEY);
    if (settings) await propose("backupSettingsSet", { settings });
  }

  /** Keeps the secrets of CSI volumes encrypted with the active key, also those that an earlier release has stored. */
  async #encryptVolumes(keys: readonly RootKey[], signal: AbortSignal): Promise<void> {
    const { state, keyring, propose } = this.#context;
    if (!canEncryptVolumes(state)) return;
    const others = keys
      .filter((key) => key.State !== KeyState.active && keyring.canOpen(key))
      .map(({ KeyID }) => KeyID);
    const rows = [NO_ROOT_KEY, ...others].flatMap((id) => state.byIndex("csiVolumes", "byKey", id));
    for (let at = 0; at < rows.length && !signal.aborted; at += VOLUMES_PER_COMMAND) {
      const volumes = rows.slice(at, at + VOLUMES_PER_COMMAND).map((row) => encryptVolume(keyring, row));
      await propose("csiVolumesEncrypt", { volumes });
    }
  }

  async #rekeyRunOutputs(keys: readonly RootKey[], signal: AbortSignal): Promise<void> {
    const { state, keyring, propose } = this.#context;
    const others = keys.filter((key) => key.State !== KeyState.active && keyring.canOpen(key));
    const runs = others.flatMap(({ KeyID }) => state.byIndex("jobRuns", "byKey", KeyID));
    for (let at = 0; at < runs.length && !signal.aborted; at += RUNS_PER_COMMAND) {
      const outputs = runs.slice(at, at + RUNS_PER_COMMAND).map((run) => {
        const { Namespace, JobID, ID, AllocID, Output: old } = run;
        const Output = old ? encryptRunOutput(keyring, run, decryptRunOutput(keyring, run, old)) : null;
        return { Namespace, JobID, ID, AllocID, Output };
      });
      await propose("jobRunOutputsSet", { outputs });
    }
  }

  async #rekeyHttps(keys: readonly RootKey[], signal: AbortSignal): Promise<void> {
    const { state, keyring, propose } = this.#context;
    for (const { KeyID } of keys.filter((key) => key.State !== KeyState.active && keyring.canOpen(key)))
      for (const table of HTTPS_TABLES)
        while (!signal.aborted) {
          const rows = state.byIndex(table, "byKey", KeyID).slice(0, CERTIFICATES_PER_COMMAND);
          if (rows.length === 0) break;
          const stored = rows.map((row) => ({ table, row }));
          const writes = stored.map((write) => withHttpsSecret(keyring, write, httpsSecretOf(keyring, write)));
          await propose("httpsWrite", { writes });
        }
  }

  #encryptsRows({ KeyID }: RootKey): boolean {
    if (encryptsSecretRows(this.#context.state, KeyID)) return true;
    const tables = ["variables", "csiVolumes", "jobRuns"] as const;
    return tables.some((table) => this.#context.state.byIndex(table, "byKey", KeyID).length > 0);
  }

  #reencrypted(row: EncryptedVariable) {
    const { keyring } = this.#context;
    const { Namespace, Path, ModifyIndex } = row;
    const context = variableContext(Namespace, Path);
    const { KeyID } = keyring.active();
    const Data = keyring.encrypt(KeyID, keyring.decrypt(row.KeyID, row.Data, context), context);
    return { Namespace, Path, ModifyIndex, KeyID, Data };
  }

  async #delete(key: RootKey): Promise<void> {
    if (this.#encryptsRows(key) || encryptsAuthority(this.#context.state, key)) return;
    await this.#context.propose("rootKeyDelete", { keyIDs: [key.KeyID], force: false });
  }
}

/** Seals the root keys that this server can open for every server that lacks them, and for the recovery key. */
export async function shareRootKeys(context: KeyringContext): Promise<void> {
  const { state, keyring, propose } = context;
  const recipients = sealingKeys(context);
  const wrapped: Record<string, Record<string, string>> = {};
  for (const key of state.scan("rootKeys")) {
    const missing = keyring.canOpen(key) ? keyring.missing(key, recipients) : undefined;
    if (missing !== undefined) wrapped[key.KeyID] = missing;
  }
  if (Object.keys(wrapped).length > 0) await propose("rootKeyWrap", { wrapped });
}

function canOpen({ sealingKey = "", importedKeys = "" }: Member, key: RootKey): boolean {
  return [fingerprintOf(sealingKey), ...importedKeys.split(",")].some((name) => Object.hasOwn(key.Wrapped, name));
}
