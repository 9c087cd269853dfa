import type { Static } from "@sinclair/typebox";
import { bool, duration, extension, int, list, map, omit, ptr, secret, str, struct } from "../../schema/builders.js";
import { WorkloadIdentitySchema } from "../access/identity.js";
import { ConnectSchema } from "./mesh.js";

export const CheckRestartSchema = struct("CheckRestart", {
  Limit: int(),
  Grace: duration(1e9),
  IgnoreWarnings: bool(),
});
export interface CheckRestart extends Static<typeof CheckRestartSchema> {}

/** A health check of a service. */
export const ServiceCheckSchema = struct("ServiceCheck", {
  Name: str(),
  Type: str(),
  Command: str(),
  Args: list(str()),
  Path: str(),
  Protocol: str(),
  PortLabel: str(),
  Expose: bool(),
  AddressMode: str(),
  Interval: duration(),
  Timeout: duration(),
  InitialStatus: str(),
  TLSServerName: str(),
  TLSSkipVerify: bool(),
  Method: str(),
  Header: secret(map(list(str()))),
  CheckRestart: ptr(CheckRestartSchema),
  GRPCService: str(),
  GRPCUseTLS: bool(),
  TaskName: str(),
  SuccessBeforePassing: int(),
  FailuresBeforeCritical: int(),
  FailuresBeforeWarning: int(),
  Body: str(),
  OnUpdate: str(),
  Notes: str(),
  /** A script check with the rules of a container's HEALTHCHECK. Without `Command` it runs that of the image. */
  ContainerHealthcheck: extension(bool()),
});
export interface ServiceCheck extends Static<typeof ServiceCheckSchema> {}

/** A service that a group or task registers. `CheckRestart` is a default for the checks and is not stored. */
export const ServiceSchema = struct("Service", {
  Name: str(),
  TaskName: str(),
  PortLabel: str(),
  AddressMode: str("auto"),
  Address: str(),
  EnableTagOverride: bool(),
  Tags: list(str()),
  CanaryTags: list(str()),
  Checks: list(ServiceCheckSchema),
  Connect: ptr(ConnectSchema),
  Meta: map(str()),
  CanaryMeta: map(str()),
  Weights: ptr(struct("ServiceWeights", { Passing: int(1), Warning: int(1) })),
  TaggedAddresses: map(str()),
  Namespace: str(),
  OnUpdate: str("require_healthy"),
  Provider: str("consul"),
  Cluster: str("default"),
  Identity: ptr(WorkloadIdentitySchema),
  Kind: str(),
  /** The domains under which the ingress serves it. */
  HTTPS: extension(list(str())),
  CheckRestart: omit(ptr(CheckRestartSchema)),
});
export interface Service extends Static<typeof ServiceSchema> {}
