import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import * as path from "node:path";

const DEFAULT_DATA_ROOTS = ["var/lib/docker", "var/snap/docker/common/var-lib-docker"];
const DROP_INS = "etc/systemd/system/docker.service.d";
const CONFIG_FILES = [
  "etc/docker/daemon.json",
  "etc/default/docker",
  "etc/sysconfig/docker",
  "etc/systemd/system/docker.service",
  "lib/systemd/system/docker.service",
  "var/snap/docker/current/config/daemon.json",
];
/** The setting in JSON, or the flag. */
const DATA_ROOT = /data-root"?[\s:=]+(?:["']([^"']+)|([^\s"']+))/g;

/** Whether a Docker of this machine stores the container. It does not ask the engine, and never rejects. */
export async function isStoredLocally(containerId: string, root = "/"): Promise<boolean> {
  const dropIns = await readdir(path.join(root, DROP_INS)).catch(() => []);
  const dataRoots = [...DEFAULT_DATA_ROOTS];
  for (const file of [...CONFIG_FILES, ...dropIns.map((name) => path.join(DROP_INS, name))]) {
    const text = await readFile(path.join(root, file), "utf8").catch(() => "");
    for (const [, quoted, plain = ""] of text.matchAll(DATA_ROOT)) dataRoots.push(quoted ?? plain);
  }
  return dataRoots.some((dataRoot) => existsSync(path.join(root, dataRoot, "containers", containerId)));
}
