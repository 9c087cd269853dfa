import { createHash } from "node:crypto";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";
import { isDeepStrictEqual } from "node:util";

import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";

import type { Place, Volume } from "./places.js";

/** Where the servers of one service have their data. It outlasts allocations and a purge, as the volumes do. */
export class PlaceRecord {
  readonly #file: string;
  #places: readonly Place[] | undefined;

  constructor(directory: string, key: readonly string[]) {
    this.#file = path.join(directory, createHash("sha256").update(key.join("\0")).digest("hex"));
  }

  /** A volume that was restored or moved has another path, so nothing is known of it. A damaged record is empty. */
  async read(volumes: readonly Volume[]): Promise<Place[]> {
    this.#places ??= parseChecked<{ places: Place[] }>((await readIfExists(this.#file)) ?? "")?.places ?? [];
    return this.#places.filter((place) => volumes.some(({ source }) => source === place.source));
  }

  async write(places: readonly Place[]): Promise<void> {
    if (isDeepStrictEqual(places, this.#places)) return;
    this.#places = places;
    await mkdir(path.dirname(this.#file), { recursive: true, mode: 0o700 });
    await writeDurably(this.#file, withChecksum({ places }));
  }
}
