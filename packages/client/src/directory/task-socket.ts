import { chmod, constants, open, rm } from "node:fs/promises";
import type { Server } from "node:net";
import * as path from "node:path";

import { inBackground } from "@steppe/shared";

/**
 * Listens on a Unix socket that every user who can reach the directory may open. Returns a function that stops
 * listening. The caller closes the connections.
 */
export async function listenInDirectory(server: Server, directoryPath: string, name: string): Promise<() => void> {
  // A socket's path is limited to 108 bytes, so bind through the directory's descriptor, whose path is short.
  const directory = await open(directoryPath, constants.O_RDONLY | constants.O_DIRECTORY);
  try {
    await rm(path.join(directoryPath, name), { force: true });
    await new Promise<void>((resolve, reject) => {
      server.on("error", reject);
      server.listen(`/proc/self/fd/${directory.fd}/${name}`, resolve);
    });
    await chmod(path.join(directoryPath, name), 0o666);
  } catch (error) {
    server.close();
    await directory.close();
    throw error;
  }
  server.unref();
  return () => void server.close(() => inBackground(directory.close()));
}
