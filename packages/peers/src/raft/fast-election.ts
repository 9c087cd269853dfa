export interface FastElectionOptions {
  readonly self: number;
  /** For how many ticks after a heartbeat a follower has promised not to vote; see the lease in raft-ts. */
  readonly leaseTicks: number;
  /** Forgets the leader, so that this server may vote for another. */
  readonly forgetLeader: () => void;
  readonly campaign: () => void;
}

/** Ticks between the attempts of one server, and between those of servers of neighbouring rank. */
const SPACING_TICKS = 3;
const ATTEMPTS_MAX = 6;

/**
 * Starts an election early when one is known to be needed: at startup, and when the leader's process has exited (its
 * connection was lost and its port refuses new ones). Servers then wait only for their lease promise to expire, not for
 * the election timeout, and campaign in the order of their IDs to avoid a split vote. An unnecessary campaign is
 * harmless: it starts with a pre-vote, which servers that hear from a leader do not grant.
 */
export class FastElection {
  readonly #options: FastElectionOptions;
  #active = false;
  #leader = 0;
  #waitTicks = 0;
  #forgetTicks = 0;
  #attempts = 0;

  constructor(options: FastElectionOptions) {
    this.#options = options;
  }

  /** Called at startup. A server with Raft state may have made a lease promise, but at least `downtimeTicks` ago. */
  atStart(voters: readonly number[], hasState: boolean, downtimeTicks: number): void {
    this.#begin(0, voters, hasState ? Math.max(0, this.#options.leaseTicks - downtimeTicks) + 1 : 1);
  }

  /** Called when the leader's process has exited. Its last message arrived `silentTicks` ago. */
  begin(leader: number, voters: readonly number[], silentTicks: number): void {
    this.#begin(leader, voters, Math.max(0, this.#options.leaseTicks - silentTicks) + 1);
  }

  #begin(leader: number, voters: readonly number[], forgetTicks: number): void {
    const candidates = voters.filter((id) => id !== leader).sort((a, b) => a - b);
    const rank = candidates.indexOf(this.#options.self);
    if (rank < 0) return;
    this.#active = true;
    this.#leader = leader;
    this.#attempts = 0;
    this.#forgetTicks = forgetTicks;
    this.#waitTicks = forgetTicks + rank * SPACING_TICKS;
  }

  /** `leader` is the current leader's Raft ID, or 0. */
  tick(leader: number): void {
    if (!this.#active) return;
    // A candidate has leader 0 while it campaigns. Stop once there is a new leader.
    if ((leader !== this.#leader && leader !== 0) || this.#attempts >= ATTEMPTS_MAX) {
      this.#active = false;
      return;
    }
    if (--this.#forgetTicks === 0) this.#options.forgetLeader();
    if (--this.#waitTicks > 0) return;
    this.#attempts++;
    this.#waitTicks = SPACING_TICKS;
    this.#options.campaign();
  }
}
