import { isRecord, NS_PER_MS, parseDuration } from "@steppe/shared";
import { BACKUP_METHODS, BACKUP_PAUSE_MS_DEFAULT, BACKUP_PAUSE_MS_MAX, type VolumeBackup } from "@steppe/structs";

import type { KeyPath } from "../model/load-project.js";
import type { Volume } from "../model/project.js";
import type { Subject } from "./context.js";

/** A volume's `x-backup`: a method, or `{ method, max_pause }`. `path` is that of a mount of the volume. */
export function backupOf(subject: Subject, path: KeyPath, { "x-backup": written }: Volume): VolumeBackup | undefined {
  if (written === undefined) return undefined;
  const fields: Record<string, unknown> = isRecord(written) ? written : { method: written === false ? "off" : written };
  const { method = "auto", max_pause: pause = `${BACKUP_PAUSE_MS_DEFAULT}ms`, ...unknown } = fields;
  const Method = BACKUP_METHODS.find((known) => known === method);
  const MaxPauseMs = Math.ceil(((typeof pause === "string" && parseDuration(pause)) || 0) / NS_PER_MS);
  if (Method && MaxPauseMs > 0 && MaxPauseMs <= BACKUP_PAUSE_MS_MAX && Object.keys(unknown).length === 0)
    return { Method, MaxPauseMs };
  subject.refuse(
    path,
    `the volume's \`x-backup\` must be one of ${BACKUP_METHODS.join(", ")}, or have \`method\` and a \`max_pause\` of up to 10m.`,
  );
  return undefined;
}
