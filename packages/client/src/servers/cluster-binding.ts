import * as path from "node:path";

import { NODE_CLUSTER_HEADER } from "@steppe/api";
import { errorMessage, isUUID, type Logger } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { readIdentityFile } from "./node-identity.js";

export interface ClusterBindingOptions {
  /** The client's state directory. */
  readonly directory: string;
  readonly nodeId: string;
  /** Whether the node has an allocation that has not finished. */
  readonly hasAllocations: () => boolean;
  readonly logger: Logger;
}

const FILE = "cluster-id";

/**
 * Remembers which cluster the node's allocations came from. Every request names that cluster and servers of any other
 * refuse it, so tasks keep running until an operator restores a snapshot there or adopts the node.
 */
export class ClusterBinding {
  readonly #options: ClusterBindingOptions;
  #clusterId: string;
  #storedId: string;
  #conflict: string | undefined;

  private constructor(options: ClusterBindingOptions, clusterId: string) {
    this.#options = options;
    this.#clusterId = this.#storedId = clusterId;
  }

  /** @throws `identityUnreadable` */
  static async open(options: ClusterBindingOptions): Promise<ClusterBinding> {
    const text = (await readIdentityFile(path.join(options.directory, FILE)))?.trim() ?? "";
    // A damaged file counts as missing: the node's own ID then protects the tasks.
    return new ClusterBinding(options, isUUID(text) ? text : "");
  }

  /** While the servers belong to another cluster: a message that tells the operator what to do. */
  get conflict(): string | undefined {
    return this.#conflict;
  }

  headers(): Record<string, string> {
    const { nodeId, hasAllocations } = this.#options;
    if (this.#clusterId !== "") return { [NODE_CLUSTER_HEADER]: this.#clusterId };
    // The allocations date from a version without this check. Only their cluster knows the node's ID.
    return hasAllocations() ? { [NODE_CLUSTER_HEADER]: nodeId } : {};
  }

  /** The servers accepted a registration or heartbeat. Older ones send no `clusterId`. */
  async accepted(clusterId: string): Promise<void> {
    const { directory, logger } = this.#options;
    if (this.#conflict !== undefined) logger.info("the servers accept this node again", { cluster: clusterId });
    this.#conflict = undefined;
    if (!isUUID(clusterId)) return;
    this.#clusterId = clusterId;
    if (clusterId === this.#storedId) return;
    try {
      await writeDurably(path.join(directory, FILE), clusterId);
      this.#storedId = clusterId;
    } catch (error) {
      // A full disk must not fail the heartbeat. The next one retries.
      logger.warn("cannot save the cluster's ID", { error: errorMessage(error) });
    }
  }

  /** The servers belong to another cluster. A node that runs nothing has nothing to lose, and joins them. */
  refused(): void {
    const { nodeId, hasAllocations, logger } = this.#options;
    if (!hasAllocations()) {
      logger.info("this node runs no tasks, and joins another cluster", { previous: this.#clusterId });
      this.#clusterId = "";
      this.#conflict = undefined;
    } else if (this.#conflict === undefined) {
      this.#conflict =
        "the servers belong to another cluster than this node's tasks, which keep running. Restore a snapshot of " +
        `their cluster, or run \`steppe node adopt ${this.#clusterId || nodeId}\`, which stops them and deletes their files`;
      logger.warn(this.#conflict);
    }
  }
}
