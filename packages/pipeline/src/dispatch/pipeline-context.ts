import type { Clock, Logger, Random } from "@steppe/shared";
import { promotedRegion, type StateStore } from "@steppe/state";

import type { Propose, Raft } from "@steppe/peers";

/** The part of the server context that the pipeline uses. Handlers receive the same object under a wider type. */
export interface PipelineContext {
  readonly config: { readonly region: string };
  readonly state: StateStore;
  readonly raft: Raft;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly acl: { readonly authoritativeRegion: string; readonly deniesAnonymous?: boolean };
  /** Write handlers receive a wrapper that tracks their proposals. */
  readonly propose: Propose;
  /** Whether this server's state is of a history that has ended, so that it must not serve even stale reads. */
  readonly isExcluded?: () => boolean;
  /** False until this server has once had all of the state. Until then, a missing row says nothing. */
  readonly hasCaughtUp?: () => boolean;
  /** Whether the state of a majority of the servers differs from this one's. */
  readonly hasDiverged?: () => boolean;
}

type RegionContext = Pick<PipelineContext, "acl" | "config" | "state">;

/** The region that writes what all regions share, or "". The setting counts until a federation or a promotion. */
export const authoritativeRegion = ({ acl, state }: RegionContext): string =>
  promotedRegion(state.scan("regions"))?.Name ?? acl.authoritativeRegion;

/** The authoritative region that this region replicates from, or undefined if there is none or it is this one. */
export function followedRegion(context: RegionContext): string | undefined {
  const region = authoritativeRegion(context);
  return region === "" || region === context.config.region ? undefined : region;
}
