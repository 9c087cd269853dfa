import type { ServiceRegistration } from "@steppe/structs";

import type { VariableResponse } from "../../servers/variables.js";
import type { Dependency } from "../../servers/watched-queries.js";

/** How template functions get their data. */
export interface ClusterData {
  /** The cached response: null if the object does not exist, undefined if it has not been fetched yet. */
  readonly read: (dependency: Dependency) => unknown;
  /** Marks the dependency as missing, so that rendering waits until it exists. */
  readonly require: (dependency: Dependency) => void;
}

export type VariableStub = Omit<VariableResponse, "Items">;
export type ServiceResponse = ServiceRegistration;
