import { Mutex } from "@steppe/shared";
import { type ConfChange, ConfChangeType, RaftError, type RawNode } from "raft-ts";

import { raftErrors } from "./errors.js";
import { encodeServer, type Members, type ServerAddress } from "./members.js";
import type { ProposalResult, Proposals } from "./proposals.js";
import { raftIdOf } from "./raft-id.js";

export interface MembershipChangesOptions {
  readonly members: Members;
  readonly proposals: Proposals;
  /** The node, if it leads. */
  readonly leader: () => RawNode | undefined;
  /** Wakes the driver after a proposal. */
  readonly wake: () => void;
}

/** Serializes configuration changes: Raft rejects a new one until the previous one is applied. */
export class MembershipChanges {
  readonly #options: MembershipChangesOptions;
  readonly #mutex = new Mutex();

  constructor(options: MembershipChangesOptions) {
    this.#options = options;
  }

  add(server: ServerAddress, voter: boolean): Promise<void> {
    const type = voter ? ConfChangeType.addNode : ConfChangeType.addLearnerNode;
    return this.#enqueue({ version: 1, type, nodeId: raftIdOf(server.id), context: encodeServer(server) });
  }

  remove(id: string): Promise<void> {
    return this.#enqueue({ version: 1, type: ConfChangeType.removeNode, nodeId: raftIdOf(id) });
  }

  #enqueue(change: ConfChange & { version: 1 }): Promise<void> {
    return this.#mutex.run(() => this.#propose(change));
  }

  async #propose(change: ConfChange & { version: 1 }): Promise<void> {
    const { leader, members, proposals, wake } = this.#options;
    const node = leader();
    if (node === undefined) throw raftErrors.noLeader();
    if (change.type === ConfChangeType.removeNode && members.get(change.nodeId) === undefined) {
      throw raftErrors.unknownServer({ id: change.nodeId });
    }
    const { voters } = members.configuration.confState;
    // No server could apply a change that leaves no voters.
    if (change.type === ConfChangeType.removeNode && voters.length === 1 && voters[0] === change.nodeId) {
      throw raftErrors.lastVoter();
    }
    const applied = new Promise<ProposalResult>((resolve, reject) => {
      try {
        const entry = node.proposeConfChange(change);
        if (entry === undefined) reject(raftErrors.noLeader());
        else proposals.track(entry.index, entry.term, { resolve, reject });
      } catch (error) {
        reject(error instanceof RaftError ? raftErrors.noLeader({}, error) : (error as Error));
      }
    });
    wake();
    // Raft replaces a rejected change with an empty entry, which has no result.
    if ((await applied).result !== true) throw raftErrors.confChangeRefused();
  }
}
