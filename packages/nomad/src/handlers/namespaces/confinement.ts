import { rangeInForce } from "@steppe/leader";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  type AssignedConfinement,
  type AssignedNamespace,
  INGRESS_JOB,
  namespaceAllows,
} from "@steppe/structs";

/**
 * A node sends checks and downloads artifacts from its own network. A namespace that forbids that network to tasks
 * must not give it to them in this way. In any other namespace a limit would protect nothing.
 */
export function assignedConfinement(
  view: ReadView,
  { Namespace }: Allocation,
  configuredRange: string,
): AssignedConfinement | undefined {
  const { EnabledNetworkModes, DisabledNetworkModes } = view.get("namespaces", Namespace)?.Capabilities ?? {};
  if (namespaceAllows("host", EnabledNetworkModes, DisabledNetworkModes)) return undefined;
  return { ConfinedFrom: rangeInForce(view) ?? configuredRange };
}

/** `default` is never deleted. An allocation that is older than its namespace is left from a deleted one. */
export function assignedNamespace(
  view: ReadView,
  { Namespace, CreateIndex }: Allocation,
): AssignedNamespace | undefined {
  const NamespaceIndex = Namespace === "default" ? undefined : view.get("namespaces", Namespace)?.CreateIndex;
  return NamespaceIndex !== undefined && NamespaceIndex <= CreateIndex ? { NamespaceIndex } : undefined;
}

/** `NAME@CREATE_INDEX` or `default`, which cannot be deleted, and so counts beside another only if it has jobs. */
export function onlyNamespace(view: ReadView): string {
  let only = "default";
  for (const { Name, CreateIndex } of view.scan("namespaces")) {
    if (Name === "default" || Name === INGRESS_JOB.Namespace) continue;
    const [defaultJob] = view.scan("jobs", { prefix: jobKey("default", "") });
    if (defaultJob || only !== "default") return "";
    only = `${Name}@${CreateIndex}`;
  }
  return only;
}
