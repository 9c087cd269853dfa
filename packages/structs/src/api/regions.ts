import type { Static } from "@sinclair/typebox";
import { RegionSchema } from "../objects/regions.js";
import { always, any, bool, int, list, map, secret, str, struct } from "../schema/builders.js";

const texts = () => always(list(str()), []);
const regions = () => always(list(RegionSchema), []);

/** The parts of a region token, with the root that the command has verified. */
export const FederateRequestSchema = struct("FederateRequest", {
  Region: str(),
  /** The `host:port` of one of that region's servers. */
  Server: str(),
  Root: str(),
  Secret: secret(str()),
});
export type FederateRequest = Static<typeof FederateRequestSchema>;

export const FederateResultSchema = struct("FederateResult", {
  Region: str(),
  /** The objects that the authoritative region has received from this one. */
  Shared: texts(),
  /** The names of the tokens that were global, and are now local. */
  LocalTokens: texts(),
});

export const RegionAdmissionRequestSchema = struct("RegionAdmissionRequest", {
  Secret: secret(str()),
  CheckOnly: bool(),
  TimeMs: int(),
  /** The joining region, with the servers that are alive. */
  Region: RegionSchema,
  /** Its table of regions, if it has been federated before. */
  Regions: regions(),
  /** The rows of its replicated tables, without tokens. */
  Rows: secret(always(map(always(list(any()), [])), {})),
  /** The policies and roles that it names but lacks, each with objects that name it. */
  MissingNames: always(map(str()), {}),
});
export type RegionAdmissionRequest = Static<typeof RegionAdmissionRequestSchema>;

export const RegionAdmissionSchema = struct("RegionAdmission", {
  /** After `CheckOnly`, only with the servers that are alive. */
  Regions: regions(),
  /** Whether one of the two clusters knows the other, so that the joiner's rows are copies and not its own. */
  IsReturning: bool(),
  Shared: texts(),
});
export type RegionAdmission = Static<typeof RegionAdmissionSchema>;

export const ReplicationStatusSchema = struct("ReplicationStatus", {
  Region: str(),
  /** Empty if the regions share nothing. */
  AuthoritativeRegion: str(),
  /** False until the first complete copy from that region, and while `Error` is set. */
  UpToDate: bool(),
  Error: str(),
  /** Since when the copy has been out of date, or 0. */
  FailingSinceMs: int(),
  LastErrorMs: int(),
  /** The objects that differ from the authoritative region's, and that replication leaves alone. */
  Kept: texts(),
});
export type ReplicationStatus = Static<typeof ReplicationStatusSchema>;
