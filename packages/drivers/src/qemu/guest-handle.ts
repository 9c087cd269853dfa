import { lstat } from "node:fs/promises";
import { connect } from "node:net";
import * as path from "node:path";

import { descriptorPath, openDirectory } from "@steppe/linux";
import { BACKGROUND, type Clock, errorMessage, inBackground, type Logger } from "@steppe/shared";

import { ConfigReader } from "../config/config-reader.js";
import type { TaskConfig, TaskHandle } from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { MONITOR_SOCKET } from "./command-line.js";

/** A guest that is still booting misses the power button, so it is pressed again. */
const PRESS_INTERVAL_MS = 3_000;
/** After the guest's time is up, QEMU gets this long to flush its disks. */
const FLUSH_MS = 1_000;

/** Wraps the handle of a QEMU process. Neither signals nor commands can reach the guest. */
export function guestHandle(qemu: TaskHandle, task: TaskConfig, clock: Clock, logger: Logger): TaskHandle {
  const press = (): void =>
    inBackground(
      pressPowerButton(task.taskDirectory).catch((error: unknown) =>
        logger.debug("cannot reach QEMU's monitor", { allocation: task.allocationId, error: errorMessage(error) }),
      ),
    );
  const shutDown = async (signal: string, timeoutMs: number): Promise<void> => {
    press();
    const repeater = clock.every(PRESS_INTERVAL_MS, press, BACKGROUND);
    await new Promise<void>((resolve) => {
      const timer = clock.after(timeoutMs, resolve);
      const onExit = (): void => {
        timer.clear();
        resolve();
      };
      inBackground(qemu.wait().then(onExit));
    });
    repeater.clear();
    await qemu.kill(signal, FLUSH_MS);
  };
  const isGraceful = new ConfigReader(task.config).boolean("graceful_shutdown");
  return {
    state: qemu.state,
    location: qemu.location,
    hadExited: qemu.hadExited === true,
    startedAtMs: qemu.startedAtMs,
    wait: () => qemu.wait(),
    kill: (signal, timeoutMs) => (isGraceful ? shutDown(signal, timeoutMs) : qemu.kill(signal, timeoutMs)),
    signal: () => Promise.reject(errors.guestSignal()),
    usage: () => qemu.usage(),
    detach: () => qemu.detach(),
    dispose: async () => await qemu.dispose?.(),
  };
}

/** Connects through a descriptor of the directory, because the socket's full path can be too long. */
async function pressPowerButton(taskDirectory: string): Promise<void> {
  const directory = await openDirectory(taskDirectory);
  try {
    const file = path.join(descriptorPath(directory), MONITOR_SOCKET);
    if (!(await lstat(file)).isSocket()) throw new Error(`${MONITOR_SOCKET} is not a socket`);
    await new Promise<void>((resolve, reject) => {
      const socket = connect(file).on("error", reject).on("close", resolve).setTimeout(PRESS_INTERVAL_MS);
      socket.on("timeout", () => socket.destroy());
      // QEMU discards unread input when a client disconnects. Its second prompt follows the command.
      let output = "";
      socket.on("data", (chunk) => {
        output += chunk.toString("latin1");
        if (output.split("(qemu)").length > 2 || output.length > 65_536) socket.destroy();
      });
      socket.write("system_powerdown\n");
    });
  } finally {
    await directory.close();
  }
}
