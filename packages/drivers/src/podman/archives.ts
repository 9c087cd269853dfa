import * as path from "node:path";

import { resolveInside } from "@steppe/linux";

import { assertVolumes } from "../container/container-mounts.js";
import type { ContainerRules } from "../container/container-rules.js";
import type { TaskConfig } from "../contract/driver.js";
import { errors } from "../contract/errors.js";

const ARCHIVE = /^(?:oci|docker)-archive:(.*)$/;
/** The other transports of containers-transports(5). They read the node's files or its other engines. */
const OTHER_TRANSPORT = /^(containers-storage|dir|docker-daemon|oci|ostree|sif|tarball):/;

/** The file on the node for an `image` that names an archive, or undefined. @throws `badConfig`, `notAllowed` */
export function archiveFile(
  image: string,
  { directories }: Pick<TaskConfig, "directories">,
  rules: ContainerRules,
): string | undefined {
  if (OTHER_TRANSPORT.test(image))
    throw errors.badConfig({ field: "image", expected: "a name, oci-archive:FILE or docker-archive:FILE" });
  const [, location] = ARCHIVE.exec(image) ?? [];
  if (location === undefined) return undefined;
  if (/^https?:\/\//.test(location))
    throw errors.badConfig({ field: "image", expected: "a file of the task: download it with an artifact block" });
  const [file = ""] = location.split(":");
  if (!path.isAbsolute(file)) return resolveInside(directories.task, file);
  // These are the values of NOMAD_TASK_DIR and NOMAD_ALLOC_DIR in a container.
  if (file.startsWith("/local/")) return resolveInside(directories.local, file.slice("/local/".length));
  if (file.startsWith("/alloc/")) return resolveInside(directories.shared, file.slice("/alloc/".length));
  assertVolumes(rules, `images from the node's ${file}`);
  return file;
}
