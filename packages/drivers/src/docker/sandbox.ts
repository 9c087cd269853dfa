import { readFile } from "node:fs/promises";

import { errorMessage } from "@steppe/shared";

import type { SandboxRequest } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import type { Engine } from "../engine/engine.js";
import { inspectContainer, removeContainer } from "./containers.js";
import type { Images } from "./images.js";

export interface SandboxRules {
  /** The image of the container that does nothing but keep a namespace. */
  readonly image: string;
  readonly pullTimeoutMs: number;
  readonly owner: string;
}

/** Tells the container's process from others with its number: an Engine may be on another machine. */
const MARK = "STEPPE_SANDBOX";

/**
 * Starts a container without a network, whose namespace is then connected from outside. Containers of tasks join it, and it outlives them all.
 * @throws `containerFailed`, `imageFailed`
 */
export async function createSandbox(
  engine: Engine,
  images: Images,
  { image, pullTimeoutMs, owner }: SandboxRules,
  { allocationId, hostname, notify, signal }: SandboxRequest,
): Promise<{ id: string; pid: number }> {
  // Nomad's name, which people look for. One that is there already was left by an earlier attempt.
  const name = `nomad_init_${allocationId}`;
  const pull = { image, timeoutMs: pullTimeoutMs, notify, signal, archive: undefined, credentials: undefined };
  const imageId = await images.ensure({ ...pull, forcePull: false, softFail: false });
  await removeContainer(engine, name);
  try {
    const { Id: id } = await engine.json<{ Id: string }>({
      method: "POST",
      path: `/containers/create?name=${name}`,
      body: {
        Image: imageId,
        Env: [`${MARK}=${allocationId}`],
        // It has nothing to finish, and some engines wait for that even when they are told to remove it.
        StopSignal: "SIGKILL",
        ...(hostname !== "" && { Hostname: hostname }),
        Labels: { "com.hashicorp.nomad.alloc_id": allocationId, "steppe.owner": owner },
        HostConfig: { NetworkMode: "none" },
      },
    });
    await engine.json({ method: "POST", path: `/containers/${id}/start` });
    const pid = (await inspectContainer(engine, id))?.State.Pid ?? 0;
    const environment = await readFile(`/proc/${pid}/environ`, "latin1").catch(() => "");
    if (!environment.split("\0").includes(`${MARK}=${allocationId}`))
      throw new Error(`${image} does not run on this machine, where its network is to be set up`);
    return { id, pid };
  } catch (error) {
    await removeContainer(engine, name).catch(() => undefined);
    throw errors.containerFailed({ reason: errorMessage(error) }, error);
  }
}
