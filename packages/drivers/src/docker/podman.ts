import type { ConfigReader } from "../config/config-reader.js";
import { errors } from "../contract/errors.js";
import type { EngineVersion } from "../engine/engine.js";
import { volumeMounts } from "./container-mounts.js";

/** Fields that podman's service accepts and passes over (tried with 4.3.1; its issue 28429), with what containers have there all the same. */
const PASSED_OVER = [
  { field: "runtime", usual: "runc" },
  { field: "cgroupns", usual: "private" },
];

/** Refuses what the engine would drop without a word: a job that asks for a sandbox is not to run without. @throws `fieldRefused` */
export function assertHeeded({ Components: components = [] }: EngineVersion, reader: ConfigReader): void {
  if (!components.some(({ Name }) => Name === "Podman Engine")) return;
  const refuse = (field: string, reason: string): never => {
    throw errors.fieldRefused({ driver: "docker", field, reason });
  };
  for (const { field, usual } of PASSED_OVER)
    if (!["", usual].includes(reader.string(field))) refuse(field, "podman does not heed it");
  for (const mount of volumeMounts(reader))
    if (mount.string("source") === "" && mount.blocks("volume_options").length > 0)
      refuse("mount.volume_options", "podman heeds it only where the volume has a source");
}
