import type { Static } from "@sinclair/typebox";

import { ConstraintSchema } from "../../objects/constraint.js";
import { ArtifactSchema } from "../../objects/jobs/task-parts.js";
import { always, bool, duration, int, list, map, omit, ptr, secret, str, struct } from "../../schema/builders.js";

export const PULL_POLICIES = ["missing", "always", "never"];

/** What a node is to pull. With `Digests` it looks for one of those, and `Policy` has no effect. */
const IMAGE_PULL = {
  Image: str(),
  Digests: always(list(str()), []),
  Policy: str("missing"),
  /** Any text. A repeated request with the same one gets the outcome of the first, and begins no other pull. */
  Attempt: str(),
};

const RegistryLoginSchema = struct("RegistryLogin", { Username: str(), Password: secret(str()) });
export interface RegistryLogin extends Static<typeof RegistryLoginSchema> {}

export const RegistryLoginRequestSchema = struct("RegistryLoginRequest", { AllocID: str(), Image: str() });
export const RegistryLoginResponseSchema = struct("RegistryLoginResponse", { Login: ptr(RegistryLoginSchema) });

/** How a task gets the archive that has its image. The node downloads and loads it, and keeps only the image. */
const ImageArchiveSchema = struct("ImageArchive", {
  JobID: str(),
  TaskName: str(),
  /** Interpolated. */
  Artifacts: always(list(ArtifactSchema), []),
  /** Whether the task may find the file although no artifact has it. */
  HasOtherSource: bool(),
  /** See `AssignedConfinement`. */
  ConfinedFrom: omit(str()),
});
export interface ImageArchive extends Static<typeof ImageArchiveSchema> {}

/** Only servers call this path of a node. */
export const IMAGE_PULL_PATH = "/v1/client/image-pull";

/** The servers add the namespace, and its login for the registry of `Image`. */
export const ImagePullSchema = struct("ImagePull", {
  ...IMAGE_PULL,
  Namespace: omit(str()),
  NamespaceIndex: omit(int()),
  Login: omit(ptr(RegistryLoginSchema)),
  /** Whether `Login` is from a task's `auth` block. A node of 0.3.0 ignores this and what follows. */
  IsOwnLogin: omit(bool()),
  /** Empty for `docker`. */
  Driver: omit(str()),
  /** The fields of a task's `config` that affect its pull, with `tls_verify` of its `auth` block. */
  Config: omit(map(str())),
  Archive: omit(ptr(ImageArchiveSchema)),
});
export interface ImagePull extends Static<typeof ImagePullSchema> {}

/** The nodes are those that a group of this name, with these constraints, runs on or can run on. */
export const ImagePullRequestSchema = struct("ImagePullRequest", {
  ...IMAGE_PULL,
  JobID: str(),
  TaskGroup: str(),
  Constraints: always(list(ConstraintSchema), []),
});

const ImageReportSchema = struct("ImageReport", {
  ID: str(),
  /** `NAME@DIGEST`. Empty for an image that is from no registry. */
  Digest: str(),
  Created: str(),
  Volumes: always(list(str()), []),
  /** The first word of its CMD, without a directory. */
  Program: str(),
  /** Its `ENV PGDATA`. */
  DataDirectory: omit(str()),
  /** Null without a HEALTHCHECK. A setting that it does not name is 0. */
  Healthcheck: ptr(
    struct("ImageHealthcheck", { Interval: duration(), Timeout: duration(), StartPeriod: duration(), Retries: int() }),
  ),
  /** The registry has just confirmed that the name means this image. */
  IsPulled: bool(),
  /** Why a pull has failed, if the node's own image takes its place. */
  Warning: str(),
});
export interface ImageReport extends Static<typeof ImageReportSchema> {}

/** `Status` is `present`, `pulling`, `failed`, `unreachable`, or `outdated` until the node and servers are upgraded. */
const NodeImageSchema = struct("NodeImage", {
  NodeID: str(),
  NodeName: str(),
  Status: str(),
  Error: str(),
  Image: ptr(ImageReportSchema),
});
export interface NodeImage extends Static<typeof NodeImageSchema> {}

export const ImagePullResponseSchema = struct("ImagePullResponse", { Nodes: always(list(NodeImageSchema), []) });
