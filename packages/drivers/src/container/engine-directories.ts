// Where an engine keeps its files. With Docker's containerd image store, the images are outside its data root.
import { existsSync } from "node:fs";
import { readdir, readFile, readlink } from "node:fs/promises";

import type { Engine } from "../engine/engine.js";
import { isLocal } from "./container-storage.js";

const DEFAULT_ROOT = "/var/lib/containerd";
/** Lines of /proc/net/unix, with the inode. Docker uses this socket if it exists, unless it is told another. */
const DEFAULT_SOCKET = /(\d+) (?:\/var)?\/run\/containerd\/containerd\.sock$/gm;
/** The root of a containerd that Docker has started itself, below Docker's data root. */
const MANAGED_ROOT = "/containerd/daemon";
const DATABASE = "/io.containerd.metadata.v1.bolt/meta.db";

export interface EngineDirectories {
  /** Has the containers' logs and the engine's volumes. */
  readonly dataRoot: string;
  /** Has the images and the containers' writable layers. */
  readonly layerRoot: string;
  readonly hasContainerdStore: boolean;
}

interface EngineInfo {
  readonly DockerRootDir?: string;
  readonly DriverStatus?: readonly (readonly string[])[] | null;
}

/** Undefined if the engine is on another machine. */
export async function directoriesOf(engine: Engine): Promise<EngineDirectories | undefined> {
  if (!isLocal(engine)) return undefined;
  const { DockerRootDir: dataRoot, DriverStatus } = await engine.json<EngineInfo>({ path: "/info" });
  if (dataRoot === undefined) return undefined;
  const hasContainerdStore = (DriverStatus ?? []).some(([, value]) => value === "io.containerd.snapshotter.v1");
  return {
    dataRoot,
    layerRoot: hasContainerdStore ? await findContainerdRoot(dataRoot) : dataRoot,
    hasContainerdStore,
  };
}

/** Docker's API does not name it. The database that containerd has open does, however the root was configured. */
export async function findContainerdRoot(dataRoot: string, proc = "/proc"): Promise<string> {
  const sockets = [...(await readText(`${proc}/net/unix`)).matchAll(DEFAULT_SOCKET)].map(([, id]) => `socket:[${id}]`);
  let found: string | undefined;
  for (const pid of await readdir(proc).catch(() => [])) {
    if ((await readText(`${proc}/${pid}/comm`)).trim() !== "containerd") continue;
    const descriptors = await readdir(`${proc}/${pid}/fd`).catch(() => []);
    const files = await Promise.all(descriptors.map((fd) => readlink(`${proc}/${pid}/fd/${fd}`).catch(() => "")));
    const root = files.find((file) => file.endsWith(DATABASE))?.slice(0, -DATABASE.length);
    if (root === dataRoot + MANAGED_ROOT) return root;
    if (root === undefined || root.endsWith(MANAGED_ROOT) || !existsSync(root)) continue;
    if (found === undefined || files.some((file) => sockets.includes(file))) found = root;
  }
  // An agent that is not root cannot see the open files.
  return found ?? (existsSync(DEFAULT_ROOT) ? DEFAULT_ROOT : dataRoot);
}

/**
 * The containerd store keeps the downloads of an aborted pull for eight hours, or until any prune of images. No image
 * matches these filters.
 */
export async function removeAbortedPulls(engine: Engine): Promise<void> {
  const filters = JSON.stringify({ dangling: ["true"], label: ["steppe.matches-no-image"], until: ["1"] });
  await engine.json({ method: "POST", path: `/images/prune?filters=${encodeURIComponent(filters)}` });
}

const readText = (file: string): Promise<string> => readFile(file, "utf8").catch(() => "");
