import type { Node } from "@steppe/structs";

import { computedClass } from "../fingerprint/computed-class.js";
import type { HookProvider } from "../hooks/hook.js";

/** Keeps the attributes that hook providers contribute in the node's row. */
export class HookAttributes {
  readonly #providers: readonly HookProvider[];
  readonly #node: { row: Node };
  readonly #onChange: (row: Node) => void;
  readonly #stop = new AbortController();

  /** Adds the initial attributes to `node.row`, which has not been registered yet. */
  constructor(providers: readonly HookProvider[], node: { row: Node }, onChange: (row: Node) => void) {
    this.#providers = providers;
    this.#node = node;
    this.#onChange = onChange;
    const initial = Object.fromEntries(providers.flatMap(({ nodeAttributes = {} }) => Object.entries(nodeAttributes)));
    const row = { ...node.row, Attributes: { ...initial, ...node.row.Attributes } };
    node.row = { ...row, ComputedClass: computedClass(row) };
  }

  start(): void {
    for (const provider of this.#providers)
      provider.watchNodeAttributes?.((attributes) => this.#update(attributes), this.#stop.signal);
  }

  stop(): void {
    this.#stop.abort();
  }

  #update(attributes: Readonly<Record<string, string>>): void {
    const { row } = this.#node;
    const isChanged = Object.entries(attributes).some(([name, value]) => row.Attributes[name] !== value);
    if (isChanged && !this.#stop.signal.aborted)
      this.#onChange({ ...row, Attributes: { ...row.Attributes, ...attributes } });
  }
}
