// Tags: guard
// Every field of a job or volume, and every setting, is read by code that gives it an effect, or users are warned.
// The check follows types, so a comment or another property of the same name does not count as a read. Its limit:
// rows that one helper makes for several blocks, such as `wait` and `wait_bounds`, have one declaration, and a read of
// either counts for both.
import { beforeAll, expect, test } from "@jest/globals";
import { DynamicHostVolumeSchema, FIELDS_WITHOUT_EFFECT, JobSchema } from "@steppe/structs";
import type TypeScript from "typescript";

import { nodeOf, type SchemaNode } from "../../../packages/structs/src/schema/schema-node.js";
import { loadSources, nodesOf, ts, unreadProperties } from "../../support/specification/property-reads.js";

/** Code that parses, completes, checks, compares or shows a value gives it no effect. */
const WITHOUT_EFFECT =
  /\/hcl\/|structs\/src\/(canonicalize|validate|job-diff|short-durations|stubs|field-warnings|volume-warnings)|task-changes|cluster-warnings|agent\/src\/description/;

const SCHEMAS = [JobSchema, DynamicHostVolumeSchema].map(nodeOf);

const DEFAULT_FOR_OTHERS = "canonicalization turns it into other fields";
const FOR_CLIENTS = "stored for people and for other programs";
const REFUSED = "validation accepts the default only";
const AS_CONSTRAINT = "read as a Constraint";

/** Fields that are right although the check finds no read. */
const FIELDS_ELSEWHERE: Record<string, string> = {
  "Affinity.LTarget": AS_CONSTRAINT,
  "Affinity.Operand": AS_CONSTRAINT,
  "Affinity.RTarget": AS_CONSTRAINT,
  "ConsulConnect.SidecarTask": DEFAULT_FOR_OTHERS,
  "ConsulGateway.Mesh": REFUSED,
  "ConsulGateway.Terminating": REFUSED,
  "ConsulGatewayBindAddress.Port": "each listener has its own port, as in Consul",
  "ConsulIngressListener.Protocol": "validation accepts tcp only",
  "ConsulUpstream.Datacenter": REFUSED,
  "ConsulUpstream.DestinationNamespace": REFUSED,
  "ConsulUpstream.DestinationPartition": REFUSED,
  "ConsulUpstream.DestinationPeer": REFUSED,
  "ConsulUpstream.DestinationType": REFUSED,
  "ConsulUpstream.LocalBindSocketPath": REFUSED,
  "Job.Migrate": DEFAULT_FOR_OTHERS,
  "Job.NomadTokenID": FOR_CLIENTS,
  "Job.Reschedule": DEFAULT_FOR_OTHERS,
  "Job.Update": DEFAULT_FOR_OTHERS,
  "JobVersionTag.Description": FOR_CLIENTS,
  "JobVersionTag.TaggedTime": FOR_CLIENTS,
  "JobUIConfig.Description": FOR_CLIENTS,
  "JobUIConfig.Links": FOR_CLIENTS,
  "LogConfig.Enabled": DEFAULT_FOR_OTHERS,
  "NetworkResource.MBits": "has Nomad's deprecation warning",
  "PeriodicConfig.SpecType": "validation accepts cron only",
  "ScalingPolicy.Policy": FOR_CLIENTS,
  "Service.CheckRestart": DEFAULT_FOR_OTHERS,
  "Service.Namespace": "canonicalization sets it",
  "Vault.Policies": "vaultWarnings warns",
  "TaskGroup.RestartPolicy": DEFAULT_FOR_OTHERS,
  "VolumeRequest.Name": "repeats the key in Volumes",
};

const ONE_VALUE = "has one possible value";
const AS_LISTENER = "read by a function that takes any listener's block";
const AS_A_WHOLE = "initialAutopilot passes the block on";
const BY_THE_SIGNER = "WorkloadIdentities reads the block as VaultIdentitySettings";

const SETTINGS_ELSEWHERE: Record<string, string> = {
  "AUDIT.filter.type": ONE_VALUE,
  "AUDIT.sink.format": ONE_VALUE,
  "AUDIT.sink.type": ONE_VALUE,
  "CLIENT.chroot_env": "the drivers package reads it through a type of its own",
  "CONSUL_API.address": AS_LISTENER,
  "CONSUL_API.dns.enabled": AS_LISTENER,
  "CONSUL_API.dns.port": AS_LISTENER,
  "CONSUL_API.port": AS_LISTENER,
  "CONTROLLER_API.address": AS_LISTENER,
  "CONTROLLER_API.enabled": AS_LISTENER,
  "CONTROLLER_API.port": AS_LISTENER,
  "SETTINGS.autopilot.cleanup_dead_servers": AS_A_WHOLE,
  "SETTINGS.autopilot.last_contact_threshold": AS_A_WHOLE,
  "SETTINGS.autopilot.max_trailing_logs": AS_A_WHOLE,
  "SETTINGS.autopilot.min_quorum": AS_A_WHOLE,
  "SETTINGS.autopilot.server_stabilization_time": AS_A_WHOLE,
  "VAULT_SETTINGS.default_identity.aud": BY_THE_SIGNER,
  "VAULT_SETTINGS.default_identity.extra_claims": BY_THE_SIGNER,
  "VAULT_SETTINGS.default_identity.ttl": BY_THE_SIGNER,
};

/** Proves that the check can fail: other blocks have an `enabled` that is read, and this one is only mentioned. */
const PLANTED = `
  import { block, toggle } from "@steppe/structs/setting";
  const PLANTED = block({ enabled: toggle(false, "Unread"), verbose: toggle(false, "Read") });
  // PLANTED.settle({}).enabled
  export const { verbose } = PLANTED.settle({});
`;

const unreadFields = new Set<string>();
const unreadSettings: string[] = [];

beforeAll(() => {
  const { program, files } = loadSources({ "agent/src/planted-settings.ts": PLANTED });
  const checker = program.getTypeChecker();
  const propertiesIn = (pattern: RegExp) =>
    files
      .filter(({ fileName }) => pattern.test(fileName))
      .flatMap((file) => [...nodesOf(file)].filter(ts.isPropertyAssignment));
  const accepted = new Set(SCHEMAS.flatMap((schema) => [...fieldsOf(schema, () => true)]));
  const fields = propertiesIn(/structs\/src\/(?!.*answers)/).filter((property) => accepted.has(fieldName(property)));
  const settings = propertiesIn(/settings\.ts$/).filter(
    ({ initializer }) =>
      !initializer.getText().startsWith("unused(") && checker.getTypeAtLocation(initializer).getProperty("settle"),
  );
  expect([fields.length > 300, settings.length > 200]).toEqual([true, true]);
  const readers = files.filter(({ fileName }) => !WITHOUT_EFFECT.test(fileName));
  const unread = unreadProperties(checker, readers, [...fields, ...settings]);
  for (const name of accepted) unreadFields.add(name);
  for (const field of fields) if (!unread.has(field)) unreadFields.delete(fieldName(field));
  for (const setting of settings) if (unread.has(setting)) unreadSettings.push(settingName(setting));
});

/** `Struct.Field` for a property in `struct("Struct", { Field: ... })`. */
function fieldName({ parent: { parent: call }, name }: TypeScript.PropertyAssignment): string {
  const [struct] = ts.isCallExpression(call) && call.expression.getText() === "struct" ? call.arguments : [];
  return struct && ts.isStringLiteral(struct) ? `${struct.text}.${name.getText()}` : "";
}

function settingName(node: TypeScript.Node | undefined): string {
  if (!node) return "";
  const own = ts.isPropertyAssignment(node) || ts.isVariableDeclaration(node) ? node.name.getText() : "";
  return [settingName(node.parent), own].filter(Boolean).join(".");
}

/** The fields of a schema, and of those fields that `descends` accepts. */
function* fieldsOf(schema: SchemaNode, descends: (field: string) => boolean): Iterable<string> {
  const inner = schema.items ?? schema.additionalProperties;
  if (inner) yield* fieldsOf(inner, descends);
  for (const [name, child] of Object.entries(schema.properties ?? {})) {
    const field = `${schema.goType}.${name}`;
    yield field;
    if (descends(field)) yield* fieldsOf(child, descends);
  }
}

test("every field of a job and of a volume is read, or has a row in FIELDS_WITHOUT_EFFECT", () => {
  const warned = Object.entries(FIELDS_WITHOUT_EFFECT).flatMap(([struct, rows]) =>
    Object.keys(rows).map((field) => `${struct}.${field}`),
  );
  const isRead = (field: string) => !unreadFields.has(field);
  const fields = new Set(SCHEMAS.flatMap((schema) => [...fieldsOf(schema, isRead)]));
  const silent = [...fields].filter((field) => !isRead(field) && !warned.includes(field));
  expect(silent.sort()).toEqual(Object.keys(FIELDS_ELSEWHERE).sort());
});

test("every setting is read, or is declared with unused()", () => {
  expect(unreadSettings.sort()).toEqual([...Object.keys(SETTINGS_ELSEWHERE), "PLANTED.enabled"].sort());
});
