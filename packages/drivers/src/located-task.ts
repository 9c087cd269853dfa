// Signals a task from a process other than the agent, which has the task's location and no handle.
import { isAlive, type ProcessIdentity } from "@steppe/linux";
import { type Clock, sleep } from "@steppe/shared";

import { isInContainer } from "./container/container-record.js";
import { inspectContainer, isUnstarted, removeContainer } from "./container/containers.js";
import { inspectImage } from "./container/image-details.js";
import type { ContainerLocation, TaskLocation } from "./contract/driver.js";
import { Engine } from "./engine/engine.js";
import { sendSignal, signalTask } from "./process/signals.js";
import { isSupervising, readSupervisor } from "./process/supervisor.js";

/** An engine that hangs must not delay a stop. */
const INSPECT_WAIT_MS = 500;

export interface LocatedTask {
  /** True unless the task is known to have exited. Never rejects. */
  mayRun(): Promise<boolean>;
  /** An empty `signal` means that of the container's image, or else `defaultSignal`. */
  signal(signal: string, defaultSignal: string): Promise<void>;
  /** Sends SIGKILL. It can be called again before an earlier call has ended. */
  kill(): Promise<void>;
}

export function locateTask(location: TaskLocation, clock: Clock): LocatedTask {
  if ("process" in location) return locateProcess(location.process);
  if ("container" in location) return locateContainer(location.container, clock);
  return locateSupervised(location.supervisorDirectory);
}

/** A supervisor that has no task yet is about to start it. */
function locateSupervised(directory: string): LocatedTask {
  const find = async (): Promise<LocatedTask | undefined> => {
    const { task } = await readSupervisor(directory);
    return task && locateProcess(task);
  };
  const mayRun = async (): Promise<boolean> => {
    const found = await readSupervisor(directory);
    return await (found.task ? isAlive(found.task) : isSupervising(found));
  };
  return {
    mayRun: () => mayRun().catch(() => true),
    signal: async (signal, defaultSignal) => await (await find())?.signal(signal, defaultSignal),
    kill: async () => await (await find())?.kill(),
  };
}

/** The task's supervisor kills what remains, and records the exit. */
function locateProcess(identity: ProcessIdentity): LocatedTask {
  const send = async (signal: string): Promise<void> => {
    if (await isAlive(identity)) signalTask(identity.pid, signal.toUpperCase());
  };
  return {
    mayRun: () => isAlive(identity).catch(() => true),
    signal: (signal, defaultSignal) => send(signal || defaultSignal),
    kill: () => send("SIGKILL"),
  };
}

/** A container can outlive its engine, and only root may signal its process. So both ways are used. */
function locateContainer(container: ContainerLocation, clock: Clock): LocatedTask {
  const { id, pid, endpoint, tls } = container;
  const engine = new Engine(endpoint, tls);
  let { isLocal } = container;
  let killRequest: Promise<unknown> | undefined;
  const request = (signal: string): Promise<unknown> =>
    engine.json({ method: "POST", path: `/containers/${id}/kill?signal=${encodeURIComponent(signal.toUpperCase())}` });
  const sendDirectly = async (signal: string): Promise<void> => {
    if (pid > 0 && (await isInContainer(pid, id))) sendSignal(pid, signal.toUpperCase());
  };
  const imageSignal = async (): Promise<string | undefined> => {
    const found = await inspectContainer(engine, id);
    return found && (await inspectImage(engine, found.Image))?.Config?.StopSignal;
  };
  // The engine may still have the request of a dead agent to start it.
  const removeIfUnstarted = async (): Promise<void> => {
    const found = await inspectContainer(engine, id);
    if (found && isUnstarted(found)) await removeContainer(engine, id);
  };
  return {
    async mayRun() {
      const isSeen = pid > 0 && (await isInContainer(pid, id).catch(() => undefined));
      if (isSeen) return (isLocal = true);
      if (isLocal && pid > 0 && isSeen === false) return false;
      const reported = inspectContainer(engine, id).then(
        (found) => !!found && (found.State.Running || isUnstarted(found)),
      );
      return await Promise.race([reported.catch(() => true), sleep(clock, INSPECT_WAIT_MS).then(() => true)]);
    },
    async signal(signal, defaultSignal) {
      const name = signal || (await imageSignal().catch(() => "")) || defaultSignal;
      await request(name).catch(() => sendDirectly(name));
    },
    async kill() {
      killRequest ??= request("SIGKILL")
        .catch(removeIfUnstarted)
        .finally(() => (killRequest = undefined));
      await Promise.all([killRequest, sendDirectly("SIGKILL")]);
    },
  };
}
