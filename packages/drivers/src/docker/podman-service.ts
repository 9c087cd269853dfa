import type { ConfigReader } from "../config/config-reader.js";
import { errors } from "../contract/errors.js";
import { type EngineVersion, isPodman } from "../engine/engine.js";
import { volumeMounts } from "../container/container-mounts.js";

/**
 * Fields that Podman's service accepts but ignores (tested with 4.3.1; Podman issue 28429), with the value that it
 * uses.
 */
const IGNORED_FIELDS = [
  { field: "runtime", usual: "runc" },
  { field: "cgroupns", usual: "private" },
];

/**
 * Rejects fields that the engine would silently ignore: a job that asks for a sandboxed runtime must not run without
 * it. @throws `fieldRefused`
 */
export function assertEngineSupports(version: EngineVersion, reader: ConfigReader): void {
  if (!isPodman(version)) return;
  const refuse = (field: string, reason: string): never => {
    throw errors.fieldRefused({ driver: "docker", field, reason });
  };
  for (const { field, usual } of IGNORED_FIELDS)
    if (!["", usual].includes(reader.string(field))) refuse(field, "podman does not heed it");
  for (const mount of volumeMounts(reader))
    if (mount.string("source") === "" && mount.blocks("volume_options").length > 0)
      refuse("mount.volume_options", "podman heeds it only where the volume has a source");
}
