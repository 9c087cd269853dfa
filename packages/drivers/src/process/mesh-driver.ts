import { findSetsid, findUser } from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";
import { findPackageFile } from "@steppe/shared/package-file";
import { MESH_DRIVER } from "@steppe/structs";

import type { Driver, DriverFingerprint, HandleState, TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { recoverUnisolated, startUnisolated } from "./raw-exec.js";
import type { SupervisedOptions } from "./supervised-task.js";

/** The IDs of `nobody` on a machine that does not list it. */
const NOBODY = { uid: 65534, gid: 65534 };

/** The command that runs a sidecar. The flags bound its memory: see `relay.ts` in its package. */
export const sidecarCommand = (): string[] => [
  process.execPath,
  "--max-semi-space-size=2",
  "--expose-gc",
  findPackageFile("@steppe/sidecar/process", import.meta.url),
];

/**
 * Runs the sidecars and gateways of the service mesh with the agent's own Node. The program starts as the agent's
 * user and switches to `nobody` itself, so nothing of the job reaches it: no variable, argument or command of `exec`.
 */
export class MeshDriver implements Driver {
  readonly name = MESH_DRIVER;
  readonly defaultKillSignal = "SIGTERM";
  readonly inheritsHostVariables = false;
  /** The task's directory is closed to all users. The sidecar starts inside `secrets`, and needs no other file. */
  readonly isolated = true;
  readonly #usesExternalConsul: boolean;
  readonly #supervised: SupervisedOptions;

  constructor({ usesExternalConsul, clock, logger }: { usesExternalConsul: boolean; clock: Clock; logger: Logger }) {
    this.#usesExternalConsul = usesExternalConsul;
    this.#supervised = { clock, logger, exec: () => Promise.reject(errors.noExecInProxy()) };
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const absent = { detected: false, healthy: false, attributes: {} };
    if (this.#usesExternalConsul)
      return { ...absent, description: "the mesh needs the built-in catalog, and this node uses an outside Consul" };
    if (process.platform !== "linux") return { ...absent, description: "needs Linux" };
    if ((await findSetsid()) === undefined) return { ...absent, description: "setsid is not installed" };
    return { detected: true, healthy: true, description: "Healthy", attributes: { [`driver.${MESH_DRIVER}`]: "true" } };
  }

  needsDirectories(): boolean {
    return true;
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    const user = process.getuid?.() === 0 ? await findUser("nobody").catch(() => NOBODY) : undefined;
    const ids = user ? [String(user.uid), String(user.gid)] : [];
    return await startUnisolated(withoutJobInput(task), [...sidecarCommand(), ...ids], this.#supervised);
  }

  recover(_state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    return recoverUnisolated(withoutJobInput(task), this.#supervised);
  }
}

function withoutJobInput(task: TaskConfig): TaskConfig {
  return { ...task, env: {}, user: "", config: { work_dir: task.directories.secrets } };
}
