import * as path from "node:path";

import { NODE_CLUSTER_HEADER, NODE_FORMER_CLUSTERS_HEADER } from "@steppe/api";
import { errorMessage, isUUID, type Logger } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";
import type { NodeContactResponse } from "@steppe/structs";

import { errors } from "../errors/index.js";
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
const RAFT_FILE = "raft-cluster-id";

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
  /** The Raft cluster that has last accepted the node. Empty if its servers are too old to name it. */
  #raftId: string;
  /** The content of each file. */
  readonly #stored: Map<string, string>;
  #conflict: string | undefined;

  private constructor(options: ClusterBindingOptions, clusterId: string, formerIds: string, raftId: string) {
    this.#options = options;
    this.#clusterId = clusterId;
    this.#formerIds = formerIds;
    this.#raftId = raftId;
    this.#stored = new Map([
      [FILE, clusterId],
      [FORMER_FILE, formerIds],
      [RAFT_FILE, raftId],
    ]);
  }

  /** @throws `identityUnreadable` */
  static async open(options: ClusterBindingOptions): Promise<ClusterBinding> {
    // A damaged file counts as missing: the node's own ID then protects the tasks.
    const idsIn = async (file: string): Promise<string[]> =>
      ((await readIdentityFile(path.join(options.directory, file))) ?? "").trim().split(",").filter(isUUID);
    const [[clusterId = ""], [raftId = ""]] = [await idsIn(FILE), await idsIn(RAFT_FILE)];
    return new ClusterBinding(options, clusterId, (await idsIn(FORMER_FILE)).join(), raftId);
  }

  /** While the servers belong to another cluster: a message that tells the operator what to do. */
  get conflict(): string | undefined {
    return this.#conflict;
  }

  /**
   * Checks the Raft cluster that a server names in a call. Older servers name none. An empty ID is that of a new
   * cluster in its first second, which cannot have accepted this node.
   * @throws `serverLeftOut`, `foreignServer`
   */
  checkCaller(raftId: string | undefined): void {
    if (raftId === undefined) return;
    if (isUUID(raftId) && this.#formerIds.includes(raftId)) throw errors.serverLeftOut();
    if (this.#raftId !== "" && raftId !== this.#raftId) throw errors.foreignServer();
  }

  headers(): Record<string, string> {
    const { nodeId, hasAllocations } = this.#options;
    const former = this.#formerIds === "" ? {} : { [NODE_FORMER_CLUSTERS_HEADER]: this.#formerIds };
    if (this.#clusterId !== "") return { [NODE_CLUSTER_HEADER]: this.#clusterId, ...former };
    // The allocations date from a version without this check. Only their cluster knows the node's ID.
    return hasAllocations() ? { [NODE_CLUSTER_HEADER]: nodeId } : {};
  }

  /** The servers accepted a registration or heartbeat. Older ones send none of the IDs. */
  async accepted(response: Pick<NodeContactResponse, "ClusterID" | "RaftClusterID" | "FormerClusters">): Promise<void> {
    const clusterId = response.ClusterID ?? "";
    const { logger } = this.#options;
    if (this.#conflict !== undefined) logger.info("the servers accept this node again", { cluster: clusterId });
    this.#conflict = undefined;
    this.#raftId = [response.RaftClusterID ?? ""].find(isUUID) ?? "";
    if (isUUID(clusterId)) {
      this.#clusterId = clusterId;
      this.#formerIds = (response.FormerClusters ?? []).filter(isUUID).join();
      await this.#store(FILE, clusterId);
      await this.#store(FORMER_FILE, this.#formerIds);
    }
    await this.#store(RAFT_FILE, this.#raftId);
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
