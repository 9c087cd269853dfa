import { errorMessage, pause, SteppeError } from "@steppe/shared";

import type { MemberList } from "./member-list.js";
import type { MembershipOptions } from "./membership-options.js";

/** At startup the others may be only milliseconds behind, so quick first retries save a second of waiting. */
const QUICK_ATTEMPTS = 20;

interface Joiner {
  /** Those of `retry_join`, and the remembered ones. */
  readonly addresses: readonly string[];
  readonly list: MemberList;
  readonly exchange: (address: string) => Promise<void>;
  readonly signal: AbortSignal;
}

/**
 * Contacts all addresses until this server has found its cluster. After that it goes on with those of `retry_join` that
 * have never responded: one of them may be the only way to another region.
 */
export async function retryJoin(options: MembershipOptions, joiner: Joiner): Promise<void> {
  const { clock, random, retryIntervalMs, logger } = options;
  const { list, exchange, signal } = joiner;
  const unanswered = new Set(options.retryJoin);
  let { addresses } = joiner;
  let hasJoined = false;
  for (let attempt = 0; addresses.length > 0 && !signal.aborted; attempt++) {
    const errors: string[] = [];
    const contact = (address: string): Promise<unknown> =>
      exchange(address).then(
        () => unanswered.delete(address),
        (error: unknown) => {
          if (error instanceof SteppeError && error.code === "leadsHere") unanswered.delete(address);
          errors.push(errorMessage(error));
        },
      );
    await Promise.all(addresses.map(contact));
    if (signal.aborted) return;
    for (const { serfAddress } of list.all()) unanswered.delete(serfAddress);
    const someResponded = errors.length < addresses.length;
    // A missing peer may have been recovered without this server, and then will not make contact by itself.
    const knowsAllPeers = (options.raftPeers?.() ?? []).every(({ id }) => list.withId(id));
    hasJoined ||= someResponded && knowsAllPeers && (errors.length === 0 || attempt > QUICK_ATTEMPTS);
    if (attempt === QUICK_ATTEMPTS && !someResponded)
      logger.warn(`No server could be joined yet: ${errors.join("; ")}`);
    else if (attempt === QUICK_ATTEMPTS && unanswered.size > 0)
      logger.info(`Not joined yet, and still retried: ${[...unanswered].join(", ")}`);
    if (hasJoined) addresses = [...unanswered];
    const delayMs = attempt < QUICK_ATTEMPTS ? 50 + random.next() * 50 : retryIntervalMs * (0.75 + random.next() / 2);
    if (addresses.length > 0) await pause(clock, delayMs, signal);
  }
}
