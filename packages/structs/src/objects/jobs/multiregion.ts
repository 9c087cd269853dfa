import type { Static } from "@sinclair/typebox";
import { always, bool, list, nanos, str, struct, uint, word } from "../../schema/builders.js";

/** The log version from which a region records its part in the change of a multiregion job. */
export const MULTIREGION_LOG_VERSION = 8;

/** What a region intends for the other regions of a job. They read it, because no loop may write to another region. */
export const MultiregionChangeSchema = struct("MultiregionChange", {
  ID: str(),
  Namespace: str(),
  JobID: str(),
  /** A registration is `preparing`, and then `committed` or deleted. The other two are for `job stop -global`. */
  Status: word(["preparing", "committed", "stopping", "purging"]),
  /** The regions that are not known to have followed. */
  Regions: always(list(str()), []),
  /** The `Multiregion.Hash` of a registration. */
  Hash: str(),
  /** A region of an older release, which cannot prepare a copy. If it has the version, the registration counts. */
  DecidingRegion: str(),
  /** The caller's token has the same permissions everywhere. A region with ACLs follows no other stop. */
  IsCallerGlobal: bool(),
  CreateTime: nanos(),
  CreateIndex: uint(),
  ModifyIndex: uint(),
});
export interface MultiregionChange extends Omit<Static<typeof MultiregionChangeSchema>, "Regions"> {
  Regions: string[];
}

const PreparedJobStubSchema = struct("PreparedJobStub", { JobID: str(), ChangeID: str(), Coordinator: str() });

export const MultiregionChangesSchema = struct("MultiregionChanges", {
  Changes: always(list(MultiregionChangeSchema), []),
  /** The copies that wait in this region for the decision of their coordinator. */
  Prepared: always(list(PreparedJobStubSchema), []),
});
export interface MultiregionChanges {
  Changes: MultiregionChange[];
  Prepared: Static<typeof PreparedJobStubSchema>[];
}

export const JobPrepareResponseSchema = struct("JobPrepareResponse", {
  /** False while a server of the region has an older release. */
  IsPrepared: bool(),
  /** The regions that the job names now. */
  Regions: list(str()),
  Warnings: list(str()),
  /** The evaluation that the registration will create. */
  EvalID: str(),
});
export type JobPrepareResponse = Static<typeof JobPrepareResponseSchema>;

/** What a registration has done in one region. */
export const RegionOutcomeSchema = struct("RegionOutcome", {
  Region: str(),
  EvalID: str(),
  JobModifyIndex: uint(),
  /** The job no longer names the region, and stops there. */
  IsRemoved: bool(),
  /** Why the region has not followed yet. Empty if it has. */
  Error: str(),
});
export type RegionOutcome = Static<typeof RegionOutcomeSchema>;
