// What the policies that release 0.2.0 or an earlier one has stored allow differently now.
import { Glob } from "@steppe/shared";
import type { AclPolicy, NamespaceRule } from "@steppe/structs";

import { DENY } from "./capabilities.js";

/** One sentence for each change, which names the policy. A token can combine any of the policies. */
export function changedMeanings(policies: readonly AclPolicy[]): string[] {
  const rulesOf = ({ RulesJSON }: AclPolicy): readonly NamespaceRule[] => RulesJSON?.Namespaces ?? [];
  const granting = new Set(policies.flatMap(rulesOf).flatMap((rule) => (grantsVariables(rule) ? rule.Name : [])));
  const patterns = [...granting].map((name) => new Glob(name));
  const meetsGrant = (name: string): boolean =>
    granting.has(name) || patterns.some((glob) => glob.matches(name) || new Glob(name).matches(glob.text));
  const meetsWiderGrant = (name: string): boolean => patterns.some((glob) => glob.text !== name && glob.matches(name));
  return policies.flatMap((policy) =>
    rulesOf(policy).flatMap(({ Name, Policy, Capabilities, Variables }) => {
      const has = (capability: string): boolean => Capabilities?.includes(capability) === true;
      const deniesPath = (Variables?.Paths ?? []).some((path) => path.Capabilities.includes(DENY));
      const changes = has(DENY)
        ? [meetsGrant(Name) && "deny now covers its variables too"]
        : [
            deniesPath && meetsWiderGrant(Name) && "a denied path now wins over the paths of a wider namespace rule",
            has("deregister-job") && !has("purge-job") && !has("submit-job") && "deregister-job no longer purges",
            has("purge-job") && !has("submit-job") && "purge-job now stops and purges jobs",
            Policy === "scale" && !has("read-job") && 'policy "scale" now includes read-job',
          ];
      const subject = `the policy "${policy.Name}" changes its meaning in namespace "${Name}"`;
      return changes.flatMap((change) => (change ? `${subject}: ${change}` : []));
    }),
  );
}

const grantsVariables = ({ Variables }: NamespaceRule): boolean =>
  (Variables?.Paths ?? []).some(({ Capabilities }) => !Capabilities.includes(DENY));
