import { decodeHcl } from "@steppe/hcl";
import { errorMessage, isRecord } from "@steppe/shared";
import type { ConsulRule, NamedRule, NamespaceRule, PolicyRules } from "@steppe/structs";

import { DENY, expandRule, RULE_KINDS, type RuleKindName, VARIABLE_CAPABILITIES } from "./capabilities.js";
import { CONSUL_RULE_KINDS, renderConsulRules } from "./consul-rules.js";
import { aclErrors } from "./errors.js";

const RULES_CHARACTERS_MAX = 256 * 1024;
const NAMESPACE_PATTERN = /^[a-zA-Z0-9*-]{1,128}$/;
const POOL_PATTERN = /^[a-zA-Z0-9*_-]{1,128}$/;
/** Nomad has no `.` and `@` here. The volumes of Compose projects have them. */
const VOLUME_PATTERN = /^[a-zA-Z0-9*_.@-]{1,128}$/;

type Block = Readonly<Record<string, unknown>>;
type Report = (problem: string) => void;

/**
 * Parses and validates a policy's rules, in HCL or JSON. An unknown key inside a block is refused, because it is likely
 * a misspelt one. Nomad ignores such keys, so an import passes `onUnknownKey`, which gets their descriptions instead.
 * @throws `rulesInvalid` with the reason
 */
export function parsePolicyRules(source: string, onUnknownKey: Report = refuse): PolicyRules {
  if (source.length > RULES_CHARACTERS_MAX) refuse(`rules are longer than ${RULES_CHARACTERS_MAX} characters`);
  const root = decodeSource(source);
  for (const key of Object.keys(root)) {
    const advice = ["acl", "keyring", "mesh", "peering"].includes(key) ? ": only policies of Consul's API take it" : "";
    if (!KEYS.has(key)) refuse(`unknown rule "${key}"${advice}`);
  }
  const consul = consulRules(root);
  const rules: PolicyRules = {
    Agent: coarseRule(root, "agent", onUnknownKey),
    ...(consul.length > 0 && { Consul: consul }),
    ExtraKeysHCL: null,
    HostVolumes: namedRules(root, "host_volume", VOLUME_PATTERN, onUnknownKey),
    Namespaces: namespaceRules(root, onUnknownKey),
    Node: coarseRule(root, "node", onUnknownKey),
    NodePools: namedRules(root, "node_pool", POOL_PATTERN, onUnknownKey),
    Operator: operatorRule(root, onUnknownKey),
    Plugin: coarseRule(root, "plugin", onUnknownKey),
    Quota: coarseRule(root, "quota", onUnknownKey),
    Raw: source,
    Sentinel: null,
  };
  const empty = Object.entries(rules).every(([key, value]) => key === "Raw" || value === null);
  if (empty) refuse("a policy needs at least one rule");
  return rules;
}

const KEYS: ReadonlySet<string> = new Set([...Object.keys(RULE_KINDS), ...Object.keys(CONSUL_RULE_KINDS)]);

function decodeSource(source: string): Block {
  if (source.trim() === "") return {};
  let decoded;
  try {
    decoded = decodeHcl(source, source.trimStart().startsWith("{") ? "policy.json" : "policy.hcl");
  } catch (error) {
    throw aclErrors.rulesInvalid({ reason: errorMessage(error) }, error);
  }
  return asBlock(decoded, "the policy");
}

function asBlock(value: unknown, what: string): Block {
  if (!isRecord(value)) refuse(`${what} must be a block`);
  return value;
}

/** A block that may occur only once. HCL's JSON form wraps it in a list. */
function singleBlock(root: Block, name: string): Block | undefined {
  const value = root[name];
  if (value === undefined || value === null) return undefined;
  if (!Array.isArray(value)) return asBlock(value, `"${name}"`);
  if (value.length > 1) refuse(`rule "${name}" is given more than once`);
  return value.length === 0 ? undefined : asBlock(value[0], `"${name}"`);
}

/**
 * Labelled blocks as pairs of label and body, from `{label: body | body[]}` or a list of such objects. A block without
 * a label gets `defaultLabel`, and is refused if that is null.
 */
function labelledBlocks(root: Block, name: string, defaultLabel: string | null = "default"): [string, Block][] {
  const value = root[name];
  if (value === undefined || value === null) return [];
  const groups = (Array.isArray(value) ? value : [value]).map((group) => asBlock(group, `"${name}"`));
  return groups.flatMap((group): [string, Block][] => {
    if (typeof group["policy"] === "string" || Array.isArray(group["capabilities"]))
      return [[defaultLabel ?? refuse(`rule "${name}" needs a name, as in ${name} "NAME" { ... }`), group]];
    return Object.entries(group).flatMap(([label, body]) =>
      (Array.isArray(body) ? body : [body]).map((one): [string, Block] => [label, asBlock(one, `${name} "${label}"`)]),
    );
  });
}

function checkKeys(block: Block, allowed: readonly string[], what: string, report: Report): void {
  for (const key of Object.keys(block)) if (!allowed.includes(key)) report(`unknown key "${key}" in ${what}`);
}

function policyOf(block: Block, kind: RuleKindName, what: string): string {
  const policy = block["policy"] ?? "";
  if (typeof policy !== "string") refuse(`policy of ${what} must be a string`);
  const known = RULE_KINDS[kind].policies as Readonly<Record<string, unknown>>;
  if (policy !== "" && !Object.hasOwn(known, policy)) refuse(`Invalid ${kind} policy: ${policy}`);
  return policy;
}

function capabilitiesOf(block: Block, kind: RuleKindName, what: string): string[] {
  const capabilities = texts(block["capabilities"], `capabilities of ${what}`);
  const known = RULE_KINDS[kind].capabilities;
  for (const capability of capabilities)
    if (!known.has(capability)) refuse(`Invalid ${kind} capability '${capability}' in ${what}`);
  return capabilities;
}

function texts(value: unknown, what: string): string[] {
  if (value === undefined || value === null) return [];
  if (!Array.isArray(value) || value.some((item) => typeof item !== "string"))
    refuse(`${what} must be a list of strings`);
  return value as string[];
}

function coarseRule(
  root: Block,
  name: "agent" | "node" | "plugin" | "quota",
  report: Report,
): { Policy: string } | null {
  const block = singleBlock(root, name);
  if (!block) return null;
  const hasLabel = block["policy"] === undefined && Object.values(block).some((value) => typeof value === "object");
  if (hasLabel && `${name}_prefix` in CONSUL_RULE_KINDS)
    refuse(`rule "${name}" takes no name: for Consul's API and DNS, write ${name}_prefix "NAME"`);
  checkKeys(block, ["policy"], name, report);
  const policy = policyOf(block, name, name);
  if (policy === "") refuse(`Invalid ${name} policy: ""`);
  return { Policy: policy };
}

function operatorRule(root: Block, report: Report): PolicyRules["Operator"] {
  const block = singleBlock(root, "operator");
  if (!block) return null;
  checkKeys(block, ["policy", "capabilities"], "operator", report);
  const capabilities = capabilitiesOf(block, "operator", "operator");
  return {
    Policy: policyOf(block, "operator", "operator"),
    Capabilities: capabilities.length > 0 ? capabilities : null,
  };
}

function namedRule(kind: RuleKindName, label: string, block: Block): NamedRule {
  const what = `${kind} "${label}"`;
  const policy = policyOf(block, kind, what);
  const expanded = expandRule(kind, policy, capabilitiesOf(block, kind, what));
  return { Capabilities: expanded.length > 0 ? expanded : null, Name: label, Policy: policy };
}

function namedRules(
  root: Block,
  kind: "host_volume" | "node_pool",
  pattern: RegExp,
  report: Report,
): NamedRule[] | null {
  const rules = labelledBlocks(root, kind).map(([label, block]) => {
    checkKeys(block, ["policy", "capabilities"], `${kind} "${label}"`, report);
    if (!pattern.test(label)) refuse(`Invalid ${kind} name: "${label}"`);
    return namedRule(kind, label, block);
  });
  return rules.length > 0 ? rules : null;
}

function namespaceRules(root: Block, report: Report): NamespaceRule[] | null {
  const rules = labelledBlocks(root, "namespace").map(([label, block]) => {
    checkKeys(block, ["policy", "capabilities", "variables"], `namespace "${label}"`, report);
    if (!NAMESPACE_PATTERN.test(label)) refuse(`Invalid namespace name: "${label}"`);
    return { ...namedRule("namespace", label, block), Variables: variableRules(block, label, report) };
  });
  return rules.length > 0 ? rules : null;
}

function variableRules(namespace: Block, label: string, report: Report): NamespaceRule["Variables"] {
  const block = singleBlock(namespace, "variables");
  if (!block) return null;
  checkKeys(block, ["path"], `variables of namespace "${label}"`, report);
  // A path without a label is stored as "default", so a `deny` there would look effective and deny nothing.
  const deniesNoPath = [block["path"]]
    .flat()
    .some((one) => isRecord(one) && [one["capabilities"]].flat().includes(DENY));
  if (deniesNoPath) refuse(`a path in namespace ${label} needs a name, as in path "*" { ... }`);
  const paths = labelledBlocks(block, "path").map(([path, body]) => {
    const what = `variables path "${path}"`;
    checkKeys(body, ["capabilities"], what, report);
    const given = texts(body["capabilities"], `capabilities of ${what}`);
    if (path === "" || path.startsWith("/")) refuse(`Invalid ${what} in namespace ${label}`);
    for (const capability of given)
      if (!Object.hasOwn(VARIABLE_CAPABILITIES, capability))
        refuse(`Invalid variable capability '${capability}' in namespace ${label}`);
    const expanded = [...new Set(given.flatMap((capability) => VARIABLE_CAPABILITIES[capability] ?? []))];
    return { PathSpec: path, Capabilities: expanded.includes(DENY) ? [DENY] : expanded };
  });
  if (paths.length === 0) refuse(`Invalid variable policy: no variable paths in namespace ${label}`);
  return { Paths: paths };
}

function consulRules(root: Block): ConsulRule[] {
  const rules = Object.entries(CONSUL_RULE_KINDS).flatMap(([kind, levels]) =>
    labelledBlocks(root, kind, null).map(([label, block]): ConsulRule => {
      const what = `${kind} "${label}"`;
      checkKeys(block, kind.startsWith("service") ? ["policy", "intentions"] : ["policy"], what, refuse);
      // Nomad's rules in the same file take patterns, so a `deny` with a star would look effective and deny nothing.
      if (label.includes("*"))
        refuse(
          `${what} cannot have a "*": ${kind.replace(/_prefix$/, "")}_prefix "a" covers all names that start with "a"`,
        );
      const levelOf = (key: string): string =>
        levels.find((level) => level === block[key]) ?? refuse(`${key} of ${what} must be one of ${levels.join(", ")}`);
      const rule = { Kind: kind, Name: label, Policy: levelOf("policy") };
      return block["intentions"] === undefined ? rule : { ...rule, Intentions: levelOf("intentions") };
    }),
  );
  // Agents parse the rendered rules under the same limit.
  if (renderConsulRules(rules).length > RULES_CHARACTERS_MAX)
    refuse(`rules are longer than ${RULES_CHARACTERS_MAX} characters as JSON`);
  return rules;
}

function refuse(reason: string): never {
  throw aclErrors.rulesInvalid({ reason });
}
