import { restoreSnapshot, saveSnapshot, serveRepository } from "@steppe/backup";
import { backupSettingsOf, firstIdOf, volumeBackupOf } from "@steppe/leader";
import { requiredLogVersion } from "@steppe/peers";
import { mutexesOf } from "@steppe/shared";
import { BACKUP_PAUSE_MS_MAX, BACKUPS_LOG_VERSION, decode, VolumeBackupSchema } from "@steppe/structs";

import { errors as nomadErrors } from "../../errors.js";
import { authenticatedNode, requireNamespace } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import { errors, invalid } from "./errors.js";
import { cancelOperation, repositoryNamespace, requireMount, startOperation } from "./operations.js";
import { isNamed, selectVolumes, storedBackups } from "./selection.js";
import { setUpBackups } from "./setup.js";
import { backupStatus } from "./status.js";

const STATUS_TABLES = ["jobs", "backupSettings", "backupSets", "hostVolumes"] as const;

export const backupHandlers = {
  saveSnapshot,
  restoreSnapshot,

  setBackupSettings: async (context, { body }) => {
    const { index, nodes } = await mutexesOf(context.state).run("backup settings", () => setUpBackups(context, body));
    return { data: { TestedNodes: nodes }, index };
  },

  deleteBackupSettings: async ({ state, propose }) => {
    if (!backupSettingsOf(state)) return { index: state.index };
    return { index: (await propose("backupSettingsSet", { settings: null })).index };
  },

  getBackupStatus: (view, request, context) => ({
    data: backupStatus(view, request, context),
    index: STATUS_TABLES.reduce((highest, table) => Math.max(highest, view.tableIndex(table)), 0),
  }),

  listBackups: async (context, request) => {
    const namespace = repositoryNamespace(context.state, request, request.query.bool("state") === true);
    const Name = request.query.get("name") ?? "";
    const ids = selectVolumes(context.state, namespace, { Name, Volumes: [] }).volumes.map(firstIdOf);
    const all = await storedBackups(context, namespace, request);
    return {
      data: all.filter(
        (saved) => ["", saved.SetName].includes(Name) || isNamed(saved, Name) || ids.includes(saved.FirstID),
      ),
    };
  },

  startBackupOperation: async (context, request) => ({
    data: await startOperation(context, request),
    index: context.state.index,
  }),

  cancelBackupOperation: async (context, request) => ({ index: (await cancelOperation(context, request)).index }),

  useBackupRepository: async (context, request) =>
    await serveRepository(context, authenticatedNode(context.state, request).ID, request),

  setVolumeBackup: async ({ state, propose }, request) => {
    const stored = state.get("hostVolumes", request.params.id.toLowerCase());
    if (stored === undefined) throw nomadErrors.volumeNotFound();
    requireNamespace(request, stored);
    requireMount(request, [stored.Name]);
    const { Method, MaxPauseMs } = decode(VolumeBackupSchema, request.body ?? {});
    if (MaxPauseMs < 0 || MaxPauseMs > BACKUP_PAUSE_MS_MAX) throw invalid("the longest pause must be from 1ms to 10m");
    if (requiredLogVersion(state) < BACKUPS_LOG_VERSION) throw errors.backupsNeedUpgrade();
    const volume = {
      ...stored,
      ...(Method && { BackupMethod: Method }),
      ...(MaxPauseMs > 0 && { BackupMaxPauseMs: MaxPauseMs }),
    };
    const { index } = await propose("backupUpdate", { sets: [], volumes: [volume] });
    return { data: volumeBackupOf(volume), index };
  },
} satisfies Partial<Handlers>;
