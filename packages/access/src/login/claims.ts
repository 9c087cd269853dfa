import { compileFilter, type RowSchema } from "@steppe/api";
import type { ReadView } from "@steppe/state";
import { type AuthMethod, type AuthMethodConfig, type BindingRule, type RoleLink, makeRecord } from "@steppe/structs";

/** A provider's claims under the names of the auth method's mappings. Selectors and bind names refer to these. */
export interface MappedClaims {
  readonly value: Readonly<Record<string, string>>;
  readonly list: Readonly<Record<string, readonly string[]>>;
}

/** The permissions that a login receives. */
export interface Bindings {
  readonly management: boolean;
  readonly policies: readonly string[];
  readonly roles: readonly RoleLink[];
}

type Claims = Readonly<Record<string, unknown>>;

const CLAIMS_SCHEMA: RowSchema = {
  type: "object",
  properties: {
    value: { type: "object", additionalProperties: { type: "string" } },
    list: { type: "object", additionalProperties: { type: "array", items: { type: "string" } } },
  },
};

/** Applies the method's claim mappings. Claims that the provider has not sent are omitted. */
export function mapClaims(claims: Claims, config: AuthMethodConfig): MappedClaims {
  const value = makeRecord<string>();
  for (const [claim, name] of Object.entries(config.ClaimMappings ?? {})) {
    const text = textOf(claimAt(claims, claim));
    if (text !== undefined) value[name] = text;
  }
  const list = makeRecord<string[]>();
  for (const [claim, name] of Object.entries(config.ListClaimMappings ?? {})) {
    const found = claimAt(claims, claim);
    if (found === undefined || found === null) continue;
    list[name] = (Array.isArray(found) ? found : [found]).map(textOf).filter((text) => text !== undefined);
  }
  return { value, list };
}

/** A claim by its name, or by a JSON pointer into it: `/realm_access/roles`. */
function claimAt(claims: Claims, claim: string): unknown {
  if (!claim.startsWith("/")) return ownValue(claims, claim);
  let found: unknown = claims;
  for (const part of claim.slice(1).split("/"))
    found = ownValue(found, part.replaceAll("~1", "/").replaceAll("~0", "~"));
  return found;
}

function ownValue(object: unknown, name: string): unknown {
  return typeof object === "object" && object !== null && Object.hasOwn(object, name)
    ? (object as Claims)[name]
    : undefined;
}

function textOf(value: unknown): string | undefined {
  if (typeof value === "string") return value;
  return typeof value === "number" || typeof value === "boolean" ? String(value) : undefined;
}

/** Validates a binding rule's selector. @throws 400 */
export function checkSelector(text: string): void {
  if (text !== "") compileFilter(text, CLAIMS_SCHEMA);
}

/** Evaluates a method's binding rules. Policies and roles that do not exist are skipped. */
export function bindingsOf(view: ReadView, method: AuthMethod, claims: MappedClaims): Bindings {
  const policies = new Set<string>();
  const roles = new Map<string, RoleLink>();
  let management = false;
  for (const rule of view.byIndex("bindingRules", "byMethod", method.Name)) {
    if (!bindingRuleMatches(rule, claims)) continue;
    const name = interpolate(rule.BindName, claims.value);
    // Skip a rule whose claim is missing, because the partial name could match another policy or role.
    if (name === undefined) continue;
    if (rule.BindType === "management") management = true;
    else if (rule.BindType === "policy" && view.get("aclPolicies", name)) policies.add(name);
    else if (rule.BindType === "role") {
      const [role] = view.byIndex("aclRoles", "byName", name);
      if (role) roles.set(role.ID, { ID: role.ID, Name: role.Name });
    }
  }
  return { management, policies: [...policies].sort(), roles: [...roles.values()] };
}

export function bindingRuleMatches(
  { Selector: selector }: Pick<BindingRule, "Selector">,
  claims: MappedClaims,
): boolean {
  if (selector === "") return true;
  try {
    return compileFilter(selector, CLAIMS_SCHEMA).matches(claims);
  } catch {
    // A missing claim, or one of another type than the selector expects, does not match.
    return false;
  }
}

/** Substitutes `${value.NAME}` and the given names. Returns undefined if a value is missing. */
export function interpolate(
  text: string,
  value: MappedClaims["value"],
  names: Readonly<Record<string, string>> = {},
): string | undefined {
  let complete = true;
  const replaced = text.replace(/\$\{([^}]*)\}/g, (_, key: string) => {
    const name = key.trim();
    const found = name.startsWith("value.") ? value[name.slice("value.".length)] : names[name];
    if (found === undefined) complete = false;
    return found ?? "";
  });
  return complete ? replaced : undefined;
}
