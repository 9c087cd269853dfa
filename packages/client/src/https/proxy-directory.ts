import { readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import { descriptorPath, makeDirectoryInside, type TaskOwner, writeTaskFile } from "@steppe/linux";

export interface ProxyPlace {
  /** The allocation's directory, and the proxy's files in it. */
  readonly root: string;
  readonly directory: string;
  readonly mode: number;
  readonly owner: TaskOwner | undefined;
}

/** The files of one proxy. Only those that have changed are written. */
export class ProxyDirectory {
  readonly #place: () => Promise<ProxyPlace>;
  /** The contents that this process has written, by path. */
  readonly #written = new Map<string, string>();

  constructor(place: () => Promise<ProxyPlace>) {
    this.#place = place;
  }

  hasWritten(file: string): boolean {
    return this.#written.has(file);
  }

  /** Call this when another process may have written the files. */
  distrust(): void {
    this.#written.clear();
  }

  async write(files: ReadonlyMap<string, string>): Promise<void> {
    const { root, directory, mode, owner } = await this.#place();
    for (const [file, content] of files) {
      if (this.#written.get(file) === content) continue;
      await writeTaskFile({ root, path: path.join(directory, file), content, mode, owner });
      this.#written.set(file, content);
    }
  }

  async removeOthers(folder: string, files: ReadonlyMap<string, string>): Promise<void> {
    const { root, directory } = await this.#place();
    // The proxy could have replaced the folder with a link to the node's own files.
    const handle = await makeDirectoryInside(root, path.join(directory, folder));
    try {
      for (const name of await readdir(descriptorPath(handle))) {
        if (files.has(folder + name)) continue;
        this.#written.delete(folder + name);
        await rm(path.join(descriptorPath(handle), name), { force: true });
      }
    } finally {
      await handle.close();
    }
  }
}
