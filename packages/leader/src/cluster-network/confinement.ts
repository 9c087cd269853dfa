import type { ReadView } from "@steppe/state";
import { type Allocation, type AssignedConfinement, namespaceAllows } from "@steppe/structs";

import { rangeInForce } from "./assignments.js";

/**
 * A node sends checks and downloads artifacts from its own network. A namespace that forbids that network to tasks
 * must not give it to them in this way. In any other namespace a limit would protect nothing.
 */
export function assignedConfinement(
  view: ReadView,
  { Namespace }: Pick<Allocation, "Namespace">,
  configuredRange: string,
): AssignedConfinement | undefined {
  const { EnabledNetworkModes, DisabledNetworkModes } = view.get("namespaces", Namespace)?.Capabilities ?? {};
  if (namespaceAllows("host", EnabledNetworkModes, DisabledNetworkModes)) return undefined;
  return { ConfinedFrom: rangeInForce(view) ?? configuredRange };
}
