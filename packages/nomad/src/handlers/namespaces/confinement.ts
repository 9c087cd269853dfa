import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, type AssignedNamespace, INGRESS_JOB } from "@steppe/structs";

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
