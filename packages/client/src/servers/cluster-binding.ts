import * as path from "node:path";

import { NODE_CLUSTER_HEADER, NODE_FORMER_CLUSTERS_HEADER } from "@steppe/api";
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
const FORMER_FILE = "former-cluster-ids";

/**
 * Remembers which cluster the node's allocations came from. Every request names that cluster and servers of any other
 * refuse it, so tasks keep running until an operator restores a snapshot there or adopts the node. After a recovery
 * with a peers file it also names the cluster's former IDs, so that the servers which were left out refuse it.
 */
export class ClusterBinding {
  readonly #options: ClusterBindingOptions;
  #clusterId: string;
  /** Separated by commas. */
  #formerIds: string;
  /** The content of each file. */
  readonly #stored: Map<string, string>;
  #conflict: string | undefined;

  private constructor(options: ClusterBindingOptions, clusterId: string, formerIds: string) {
    this.#options = options;
    this.#clusterId = clusterId;
    this.#formerIds = formerIds;
    this.#stored = new Map([
      [FILE, clusterId],
      [FORMER_FILE, formerIds],
    ]);
  }

  /** @throws `identityUnreadable` */
  static async open(options: ClusterBindingOptions): Promise<ClusterBinding> {
    // A damaged file counts as missing: the node's own ID then protects the tasks.
    const idsIn = async (file: string): Promise<string[]> =>
      ((await readIdentityFile(path.join(options.directory, file))) ?? "").trim().split(",").filter(isUUID);
    return new ClusterBinding(options, (await idsIn(FILE))[0] ?? "", (await idsIn(FORMER_FILE)).join());
  }

  /** While the servers belong to another cluster: a message that tells the operator what to do. */
  get conflict(): string | undefined {
    return this.#conflict;
  }

  /** Whether the servers of this Raft cluster were left out of a recovery. */
  isFormer(clusterId: string): boolean {
    return isUUID(clusterId) && this.#formerIds.includes(clusterId);
  }

  headers(): Record<string, string> {
    const { nodeId, hasAllocations } = this.#options;
    const former = this.#formerIds === "" ? {} : { [NODE_FORMER_CLUSTERS_HEADER]: this.#formerIds };
    if (this.#clusterId !== "") return { [NODE_CLUSTER_HEADER]: this.#clusterId, ...former };
    // The allocations date from a version without this check. Only their cluster knows the node's ID.
    return hasAllocations() ? { [NODE_CLUSTER_HEADER]: nodeId } : {};
  }

  /** The servers accepted a registration or heartbeat. Older ones send no `clusterId`. */
  async accepted(clusterId: string, formerIds: readonly string[] = []): Promise<void> {
    const { logger } = this.#options;
    if (this.#conflict !== undefined) logger.info("the servers accept this node again", { cluster: clusterId });
    this.#conflict = undefined;
    if (!isUUID(clusterId)) return;
    this.#clusterId = clusterId;
    this.#formerIds = formerIds.filter(isUUID).join();
    await this.#store(FILE, clusterId);
    await this.#store(FORMER_FILE, this.#formerIds);
  }

  async #store(file: string, text: string): Promise<void> {
    const { directory, logger } = this.#options;
    if (this.#stored.get(file) === text) return;
    try {
      await writeDurably(path.join(directory, file), text);
      this.#stored.set(file, text);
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
