import type { Static } from "@sinclair/typebox";

import { always, any, bool, list, omit, str, struct, uint } from "../schema/builders.js";
import type { Job } from "./jobs/job.js";
import { ServiceRegistrationSchema } from "./services/service-registration.js";

/** The most objects in one import request. */
export const IMPORT_ITEMS_MAX = 256;

/** The `StatusDescription` of a copied job that still runs in the old cluster. */
export const JOB_HELD = "held: it runs in the old cluster until `steppe migrate switch`";

/** A held job is stopped, so nothing schedules, launches or dispatches it. */
export const isHeld = (job: Pick<Job, "Stop" | "StatusDescription">): boolean =>
  job.Stop && job.StatusDescription === JOB_HELD;

/** `loss`: a part was not copied. `right`: the copy grants more than the original. `warning`: anything else. */
const ImportNoteSchema = struct("ImportNote", { Type: str(), Text: str() });
export interface ImportNote extends Static<typeof ImportNoteSchema> {}

const notes = always(list(ImportNoteSchema), []);

const recordFields = {
  Kind: str(),
  /** The object's ID or name. One that has two parts is `NAMESPACE/ID`, `NODE/ID` or `KIND/NAME`. */
  Key: str(),
  /** The address of the cluster that it was copied from. */
  Source: str(),
  /** Changes whenever the original changes. It is not derived from secrets. */
  Revision: str(),
  /** Stored, so that a run that follows an interrupted one still reports them. */
  Notes: notes,
};

/** Marks an object as a copy. An import changes or deletes only objects that have such a record. */
export interface ImportRecord {
  Kind: string;
  Key: string;
  Source: string;
  Revision: string;
  Notes: ImportNote[];
  /** Identifies the copy as the import wrote it. If the object's stamp differs, it was changed in this cluster. */
  Stamp: string;
  CreateIndex: number;
  ModifyIndex: number;
}

const ImportStatusSchema = struct("ImportStatus", { ...recordFields, ChangedHere: bool() });
export interface ImportStatus extends Static<typeof ImportStatusSchema> {}

/** Response of GET /v1/imports. `Next` is the `from` of the next page, and empty on the last one. */
export const ImportListSchema = struct("ImportList", { Records: always(list(ImportStatusSchema), []), Next: str() });

const ImportItemSchema = struct("ImportItem", {
  Key: str(),
  Revision: str(),
  /** The object as the old cluster returns it, or null if it was deleted there. */
  Value: any(),
  /** Replaces a copied job that was started in this cluster and is stopped again. */
  Reclaim: omit(bool()),
});
export interface ImportItem extends Static<typeof ImportItemSchema> {}

/** Body of PUT /v1/imports. */
export const ImportRequestSchema = struct("ImportRequest", {
  Source: str(),
  Kind: str(),
  DryRun: bool(),
  /**
   * For a dry run: what the same copy would bring first, as `volume/NAMESPACE/NAME`, `csiVolume/NAMESPACE/ID` or
   * `consulRole/NAME`.
   */
  Planned: omit(list(str())),
  Items: always(list(ImportItemSchema), []),
});

/** `kept`: the object here was made or changed in this cluster. `refused`: Steppe cannot store it. */
export type ImportOutcome = "created" | "updated" | "deleted" | "unchanged" | "kept" | "refused";

const ImportResultSchema = struct("ImportResult", {
  Outcome: str(),
  Reason: str(),
  Notes: notes,
  /** In a dry run, for a job that would be held: why it would not run here, or "" if it would. */
  Obstacle: omit(str()),
});
export interface ImportResult extends Omit<Static<typeof ImportResultSchema>, "Outcome"> {
  Outcome: ImportOutcome;
}

/** One result for each item, in the order of the request. */
export const ImportResponseSchema = struct("ImportResponse", {
  Results: always(list(ImportResultSchema), []),
  Index: uint(),
});

/** The `NodeID` of service instances that run in the old cluster. */
export const MIRROR_NODE_ID = "mirror";

/** Body of PUT /v1/imports/services: all instances of the old cluster that this one lists. */
export const MirroredServicesSchema = struct("MirroredServices", {
  Services: always(list(ServiceRegistrationSchema), []),
});

/** The node in each Consul catalog that holds the other side's service instances. */
export const MIRROR_CATALOG_NODE = "steppe-mirror";
