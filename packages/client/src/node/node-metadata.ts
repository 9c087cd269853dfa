import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import type { Logger } from "@steppe/shared";

import { errors } from "../errors/index.js";
import { readState, writeState } from "../state/state-file.js";

/** `Static` comes from the configuration, `Dynamic` was set through the API, and `Meta` is the effective result. */
export interface MetadataView {
  Meta: Record<string, string>;
  Dynamic: Record<string, string | null>;
  Static: Record<string, string>;
}

const KEY = /^[A-Za-z_][A-Za-z0-9_.-]{0,127}$/;
const VALUE_MAX = 4096;
const KEYS_MAX = 256;
const LOSS = "the node loses the metadata from `steppe node meta apply`";

/** A node's metadata. Dynamic values survive a restart of the agent, and a null hides a configured value. */
export class NodeMetadata {
  readonly #file: string;
  readonly #static: Readonly<Record<string, string>>;
  #dynamic: Record<string, string | null>;
  readonly #onChange: (meta: Record<string, string>) => void;

  private constructor(
    file: string,
    configured: Readonly<Record<string, string>>,
    dynamic: Record<string, string | null>,
    onChange: (meta: Record<string, string>) => void,
  ) {
    this.#file = file;
    this.#static = configured;
    this.#dynamic = dynamic;
    this.#onChange = onChange;
  }

  /** Reads the stored values. `onChange` is called after each change has been saved. @throws `stateUnreadable` */
  static async open(options: {
    directory: string;
    configured: Readonly<Record<string, string>>;
    onChange: (meta: Record<string, string>) => void;
    logger?: Logger;
  }): Promise<NodeMetadata> {
    const file = path.join(options.directory, "node-meta.json");
    await mkdir(options.directory, { recursive: true, mode: 0o700 });
    const dynamic = (await readState<Record<string, string | null>>(file, LOSS, options.logger)) ?? {};
    return new NodeMetadata(file, options.configured, dynamic, options.onChange);
  }

  get meta(): Record<string, string> {
    const all = Object.entries({ ...this.#static, ...this.#dynamic });
    return Object.fromEntries(all.filter((pair): pair is [string, string] => pair[1] !== null));
  }

  show(): MetadataView {
    return { Meta: this.meta, Dynamic: { ...this.#dynamic }, Static: { ...this.#static } };
  }

  /** Sets keys to strings, or removes them with null. @throws `badMeta` */
  async change(input: unknown): Promise<void> {
    if (typeof input !== "object" || input === null || Array.isArray(input)) throw errors.badMeta();
    const changed = { ...this.#dynamic };
    for (const [key, value] of Object.entries(input as Record<string, string | null>)) {
      const fits = KEY.test(key) && (value === null || (typeof value === "string" && value.length <= VALUE_MAX));
      if (!fits) throw errors.badMeta();
      // A null is stored only if there is a configured value to hide.
      if (value === null && !(key in this.#static)) delete changed[key];
      else changed[key] = value;
    }
    if (Object.keys(changed).length > KEYS_MAX) throw errors.badMeta();
    await writeState(this.#file, changed);
    this.#dynamic = changed;
    this.#onChange(this.meta);
  }
}
