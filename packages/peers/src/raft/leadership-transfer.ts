import type { Clock } from "@steppe/shared";
import type { RawNode } from "raft-ts";

import { raftErrors } from "./errors.js";

export interface LeadershipTransfer {
  readonly node: RawNode;
  /** The Raft ID of the new leader; undefined chooses the voter with the longest log. */
  readonly target: number | undefined;
  readonly isLeader: () => boolean;
  readonly isVoter: (id: number) => boolean;
  readonly wake: () => void;
  readonly clock: Clock;
  /** A little longer than the election timeout, after which Raft aborts the transfer. */
  readonly timeoutMs: number;
}

/** Resolves when this server has stepped down. Rejects with `noTransferTarget` or `transferFailed`. */
export async function transferLeadership(transfer: LeadershipTransfer): Promise<void> {
  const { node, isLeader, isVoter, wake, clock, timeoutMs } = transfer;
  const self = node.status().id;
  const target = transfer.target ?? bestSuccessor(node);
  if (target === undefined || target === self || !isVoter(target)) throw raftErrors.noTransferTarget();
  node.transferLeader(target);
  wake();
  const deadlineMs = clock.monotonicMs() + timeoutMs;
  while (isLeader()) {
    if (clock.monotonicMs() > deadlineMs) throw raftErrors.transferFailed({ timeoutMs });
    await new Promise<void>((resolve) => clock.after(10, resolve));
  }
}

/** The responsive voter with the longest log. */
export function bestSuccessor(node: RawNode): number | undefined {
  const { id: self, progress } = node.status();
  let best: { id: number; match: number } | undefined;
  for (const [id, { match, recentActive, isLearner }] of progress) {
    if (id === self || !recentActive || isLearner) continue;
    if (best === undefined || match > best.match) best = { id, match };
  }
  return best?.id;
}
