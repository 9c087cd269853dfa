import type { ComponentChildren } from "preact";

import { usePermissions } from "../data/permissions.js";

interface IfAllowedProps {
  /** The API operation that the children trigger, by its name in `/v1/openapi.json`. */
  readonly do: string;
  /** The operation's namespace; omitted for cluster-wide objects. */
  readonly in?: string;
  readonly children: ComponentChildren;
}

/** Renders its children only if the token permits the operation. */
export function IfAllowed({ do: operation, in: namespace, children }: IfAllowedProps) {
  return usePermissions(namespace).can(operation) ? <>{children}</> : null;
}
