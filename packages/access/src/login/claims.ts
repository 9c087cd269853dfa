import { compileFilter, type RowSchema } from "@steppe/api";
import type { ReadView } from "@steppe/state";
import { type AuthMethod, type AuthMethodConfig, type BindingRule, type RoleLink, makeRecord } from "@steppe/structs";

/** What a provider says of somebody, under the names that the auth method gives it: what selectors and bind names see. */
export interface MappedClaims {
  readonly value: Readonly<Record<string, string>>;
  readonly list: Readonly<Record<string, readonly string[]>>;
}

/** What somebody gets who has logged in. */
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

/** Claims that a mapping names and the provider does not give are left out. */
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

/** Checks a selector. @throws 400 where it is no expression */
export function checkSelector(text: string): void {
  if (text !== "") compileFilter(text, CLAIMS_SCHEMA);
}

/** What the rules of the method give; policies and roles that do not exist give nothing. */
export function bindingsOf(view: ReadView, method: AuthMethod, claims: MappedClaims): Bindings {
  const policies = new Set<string>();
  const roles = new Map<string, RoleLink>();
  let management = false;
  for (const rule of view.byIndex("bindingRules", "byMethod", method.Name)) {
    if (!selects(rule, claims)) continue;
    const name = interpolate(rule.BindName, claims.value);
    // What the claims do not say must not become the name of something else.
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

export function selects({ Selector: selector }: Pick<BindingRule, "Selector">, claims: MappedClaims): boolean {
  if (selector === "") return true;
  try {
    return compileFilter(selector, CLAIMS_SCHEMA).matches(claims);
  } catch {
    // A claim that is not there, or of another kind than the selector takes it for: no match.
    return false;
  }
}

/** Replaces `${value.NAME}` and the given names; undefined where a value is not there. */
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
