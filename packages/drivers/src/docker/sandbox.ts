import { readFile } from "node:fs/promises";

import { errorMessage, sleep, systemClock } from "@steppe/shared";

import type { SandboxRequest } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { Engine } from "../engine/engine.js";
import { ALLOCATION_LABEL, inspectContainer, OWNER_LABEL, removeContainer } from "../container/containers.js";
import type { Images } from "../container/images.js";
import type { RegistryCredentials } from "../contract/image-source.js";

export interface SandboxRules {
  /** The image of the pause container. */
  readonly image: string;
  readonly pullTimeoutMs: number;
  readonly credentials: RegistryCredentials | undefined;
  readonly owner: string;
}

/**
 * An environment variable that proves a PID is the pause container's. With a remote engine it would be another process.
 */
const MARK = "STEPPE_SANDBOX";
const EXEC_WAIT_MS = { step: 20, total: 2000 };

/**
 * Starts a pause container without a network. The agent then connects its namespace, and the containers of the tasks
 * join it. It outlives them all. @throws `containerFailed`, `imageFailed`
 */
export async function createSandbox(
  engine: Engine,
  images: Images,
  { image, pullTimeoutMs, credentials, owner }: SandboxRules,
  { allocationId, hostname, notify, signal }: SandboxRequest,
): Promise<{ id: string; pid: number }> {
  // The same name as in Nomad, because operators search for it. An existing container is left from an earlier attempt.
  const name = `nomad_init_${allocationId}`;
  const pull = { image, timeoutMs: pullTimeoutMs, notify, signal, credentials };
  const imageId = await images.ensure({ ...pull, forcePull: false, softFail: true });
  await removeContainer(engine, name);
  try {
    const { Id: id } = await engine.json<{ Id: string }>({
      method: "POST",
      path: `/containers/create?name=${name}`,
      body: {
        Image: imageId,
        Env: [`${MARK}=${allocationId}`],
        // The container needs no graceful stop, and some engines would wait for one even on a forced removal.
        StopSignal: "SIGKILL",
        ...(hostname !== "" && { Hostname: hostname }),
        Labels: { [ALLOCATION_LABEL]: allocationId, [OWNER_LABEL]: owner },
        HostConfig: { NetworkMode: "none" },
      },
    });
    await engine.json({ method: "POST", path: `/containers/${id}/start` });
    const pid = (await inspectContainer(engine, id))?.State.Pid ?? 0;
    if (!(await hasVariable(pid, `${MARK}=${allocationId}`)))
      throw new Error(`${image} does not run on this machine, where its network is to be set up`);
    return { id, pid };
  } catch (error) {
    await removeContainer(engine, name).catch(() => undefined);
    throw errors.containerFailed({ reason: errorMessage(error) }, error);
  }
}

/** The engine reports a start before its runtime has executed the program, and only that has the environment. */
async function hasVariable(pid: number, variable: string): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < EXEC_WAIT_MS.total; waitedMs += EXEC_WAIT_MS.step) {
    const environment = await readFile(`/proc/${pid}/environ`, "latin1").catch(() => undefined);
    if (environment === undefined) return false;
    if (environment.split("\0").includes(variable)) return true;
    await sleep(systemClock, EXEC_WAIT_MS.step);
  }
  return false;
}
