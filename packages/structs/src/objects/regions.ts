import type { Static } from "@sinclair/typebox";
import { always, bool, int, list, str, struct, uint } from "../schema/builders.js";

export const REGIONS_LOG_VERSION = 8;

/** The role of the join token with which a whole cluster joins. */
export const REGION_ROLE = "region";

const RegionServerSchema = struct("RegionServer", { ID: str(), HTTP: str(), Serf: str() });

const TokenBlockSchema = struct("TokenBlock", {
  AccessorID: str(),
  /** That of the deleted token, whose IDs may be used again. Empty after `acl token block`, which forbids that. */
  CreateTime: str(),
  BlockTimeMs: int(),
});
export type TokenBlock = Static<typeof TokenBlockSchema>;

/** A region of the federation, which includes this one. A cluster that has never met another has no rows. */
export const RegionSchema = struct("Region", {
  Name: str(),
  /** With `Roots`, the origin of its state, which outlasts a restore. Otherwise the ID that its servers gossip. */
  ClusterID: str(),
  Servers: always(list(RegionServerSchema), []),
  /** The roots of its certificate authority, in PEM. Empty if the regions are connected by configuration. */
  Roots: str(),
  /** A promotion raises it above all others. The region with the highest epoch, other than 0, is authoritative. */
  Epoch: uint(),
  /** How often `cluster federate` has admitted a cluster under this name. The row of the later admission wins. */
  Generation: uint(),
  /** The row of a removed region stays, so that a region which has not heard of the removal cannot add it again. */
  Removed: bool(),
  /** The global tokens that it has deleted or blocked last, oldest first. They outlast a promotion and a restore. */
  BlockedTokens: always(list(TokenBlockSchema), []),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export type Region = Static<typeof RegionSchema>;
