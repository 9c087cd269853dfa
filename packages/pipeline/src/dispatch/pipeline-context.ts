import type { Clock, Logger, Random } from "@steppe/shared";
import type { StateStore } from "@steppe/state";

import type { Propose, Raft } from "@steppe/peers";

/** What the pipeline itself uses of the server. The handlers of an API are given the same object, and know more of it. */
export interface PipelineContext {
  readonly config: { readonly region: string };
  readonly state: StateStore;
  readonly raft: Raft;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly acl: { readonly authoritativeRegion: string };
  /** Write handlers are given one of their own. */
  readonly propose: Propose;
}

/** The authoritative region where that is another one, whose word this region follows; undefined where it follows nobody. */
export function followedRegion({ acl, config }: Pick<PipelineContext, "acl" | "config">): string | undefined {
  const { authoritativeRegion: region } = acl;
  return region === "" || region === config.region ? undefined : region;
}
