/**
 * Finds marked fields in values whose schema is not known, by their names in any case. A schema for each command would
 * miss the rows inside restores and imports, and the payloads that earlier releases have left in the log.
 */
import { appendTo } from "@steppe/shared";

import { AclTokenSchema, AuthMethodSchema, OneTimeTokenSchema } from "../objects/access/acl.js";
import {
  ControllerHostSecrets,
  EngineBuildSecrets,
  EngineInstanceSecrets,
  WorkItemSecrets,
} from "../objects/controller.js";
import { CSIClaimSchema, CSIVolumeSchema } from "../objects/csi/volume.js";
import { JobSchema, JobSubmissionSchema } from "../objects/jobs/job.js";
import { KeyValueSecrets } from "../objects/keys.js";
import { NodeSchema } from "../objects/nodes/node.js";
import { ConfigEntrySecrets, PreparedQuerySecrets, UserEventSecrets } from "../objects/services/catalog.js";
import { DecryptedVariableSchema } from "../objects/variables.js";
import { secret, str, struct } from "../schema/builders.js";
import { childrenOf } from "../schema/redacted.js";
import type { SchemaNode } from "../schema/schema-node.js";

/** The stored objects with marks. `test/cluster/access/secret-fields.test.ts` fails for a field not listed here. */
const STORED: readonly SchemaNode[] = [
  AclTokenSchema,
  AuthMethodSchema,
  DecryptedVariableSchema,
  OneTimeTokenSchema,
  ConfigEntrySecrets,
  PreparedQuerySecrets,
  UserEventSecrets,
  ControllerHostSecrets,
  EngineBuildSecrets,
  EngineInstanceSecrets,
  WorkItemSecrets,
  CSIClaimSchema,
  CSIVolumeSchema,
  JobSchema,
  JobSubmissionSchema,
  KeyValueSecrets,
  NodeSchema,
  // Only commands have these. `lines` is a part of a snapshot, with whole rows in one string.
  struct("Command", { lockID: secret(str()), lines: secret(str()) }),
];

interface Declaration {
  readonly owner: SchemaNode;
  readonly mark: SchemaNode["secret"];
}

/** By the field's name in lower case. */
let declarations: Map<string, Declaration[]> | undefined;

function collectDeclarations(): Map<string, Declaration[]> {
  const byName = new Map<string, Declaration[]>();
  const nodes = new Set(STORED);
  for (const owner of nodes) {
    for (const child of childrenOf(owner)) nodes.add(child);
    for (const [name, field] of Object.entries(owner.properties ?? {}))
      appendTo(byName, name.toLowerCase(), { owner, mark: field.secret });
  }
  return new Map([...byName].filter(([, all]) => all.some(({ mark }) => mark)));
}

/**
 * Whether the field `name` of `object` is marked as secret. `parent` is the name of the field that holds the object.
 * If a struct has an unmarked field of the same name, only an object with all of that struct's fields is exempt.
 */
export function isSecretField(object: object, name: string, parent: string): boolean {
  declarations ??= collectDeclarations();
  const candidates = declarations.get(name.toLowerCase()) ?? [];
  const isNear = (near: string): boolean => near === parent || near in object || near.toLowerCase() in object;
  if (candidates.some(({ mark }) => mark?.near !== undefined && isNear(mark.near))) return true;
  if (!candidates.some(({ mark }) => mark && mark.near === undefined)) return false;
  return !candidates.some(({ mark, owner }) => !mark && owner.required?.every((field) => field in object));
}
