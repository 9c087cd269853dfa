import { formatTimestamp, PRIORITY_MAX } from "@steppe/state";
import { BuildState, type Engine, type EngineBuild, EngineState } from "@steppe/structs";

import { errors } from "../errors.js";
import { idOr } from "../ids.js";
import type { BuildDetail, EngineDetail } from "../schemas/engines.js";

const INSTANCES_MAX = 100_000;
const TEXT_MAX_CHARS = 64 * 1024;
const ENGINE_TYPES: readonly string[] = ["chunk", "stream", "batch", "any"];

interface RowContext {
  readonly nowMs: number;
  readonly makeID: () => string;
  readonly namespace: string;
}

/** Merges a client's fields into the stored engine, or creates one. @throws `invalid` */
export function engineRow(detail: EngineDetail, before: Engine | undefined, context: RowContext): Engine {
  checkTexts(detail);
  const { engineID, engineName, engineState, engineType, replacementEngineID, instances, namespace } = detail;
  const { dontrunComplete, priority_adjustment: adjustment, ...rest } = detail;
  const state = (engineState ?? before?.State ?? EngineState.active) as EngineState;
  if (!Object.values(EngineState).includes(state))
    throw errors.invalid({ field: "engineState", expected: "active, paused or replace" });
  if (engineType !== undefined && !ENGINE_TYPES.includes(engineType))
    throw errors.invalid({ field: "engineType", expected: ENGINE_TYPES.join(", ") });
  const replacement = idOr("replacementEngineID", replacementEngineID ?? before?.ReplacementEngineID ?? "", () => "");
  if (state === EngineState.replace && replacement === "")
    throw errors.missing({ what: "replacementEngineID: the engine that takes the work" });
  return {
    ID: before?.ID ?? idOr("engineID", engineID ?? "", context.makeID),
    Name: engineName ?? before?.Name ?? "",
    State: state,
    ReplacementEngineID: state === EngineState.replace ? replacement : "",
    SkipsWork: dontrunComplete ?? before?.SkipsWork ?? false,
    PriorityAdjustment: inRange(
      "priority_adjustment",
      adjustment ?? before?.PriorityAdjustment ?? 0,
      -PRIORITY_MAX / 2,
      PRIORITY_MAX / 2,
    ),
    Type: engineType ?? before?.Type ?? "any",
    Namespace: before?.Namespace ?? (namespace || context.namespace),
    Instances: inRange("instances", instances ?? before?.Instances ?? 1, 0, INSTANCES_MAX),
    ActiveBuildID: before?.ActiveBuildID ?? "",
    Detail: { ...before?.Detail, ...rest },
    CreatedAtMs: before?.CreatedAtMs ?? context.nowMs,
    ModifiedAtMs: context.nowMs,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/** An engine as the API shows it. */
export function engineView(engine: Engine): Record<string, unknown> {
  return {
    ...engine.Detail,
    createdDateTime: formatTimestamp(engine.CreatedAtMs),
    dontrunComplete: engine.SkipsWork,
    engineID: engine.ID,
    engineName: engine.Name,
    engineState: engine.State,
    engineType: engine.Type,
    instances: engine.Instances,
    modifiedDateTime: formatTimestamp(engine.ModifiedAtMs),
    namespace: engine.Namespace,
    priority_adjustment: engine.PriorityAdjustment,
    ...(engine.ReplacementEngineID === "" ? {} : { replacementEngineID: engine.ReplacementEngineID }),
  };
}

/** Merges a client's fields into the stored build, or creates one. @throws `invalid` */
export function buildRow(
  detail: BuildDetail,
  engine: Engine,
  version: number,
  before: EngineBuild | undefined,
  context: RowContext,
): EngineBuild {
  checkTexts(detail);
  const { buildID, buildState, dockerImage, env, containerConfig, ...rest } = detail;
  const image = dockerImage ?? before?.DockerImage ?? "";
  if (image === "") throw errors.missing({ what: "dockerImage: what instances are launched from" });
  const state = (buildState || (before?.State ?? BuildState.active)) as BuildState;
  if (!Object.values(BuildState).includes(state))
    throw errors.invalid({ field: "buildState", expected: "active, paused or replaced" });
  const number = (field: keyof BuildDetail & keyof typeof rest, previous: number | undefined): number =>
    inRange(field, (rest[field] as number | undefined) ?? previous ?? 0, 0, Number.MAX_SAFE_INTEGER);
  return {
    ID: before?.ID ?? idOr("buildID", buildID ?? "", context.makeID),
    EngineID: engine.ID,
    Version: before?.Version ?? version,
    State: state,
    DockerImage: image,
    DefaultTTLSeconds: number("buildDefaultTTL", before?.DefaultTTLSeconds),
    SoftVCPULimit: number("softVCPULimit", before?.SoftVCPULimit),
    SoftMemoryBytesLimit: number("softMemoryBytesLimit", before?.SoftMemoryBytesLimit),
    SoftGPULimit: number("softGPULimit", before?.SoftGPULimit),
    DiskFreeBytes: number("diskFreeBytes", before?.DiskFreeBytes),
    LicenseExpirationSeconds: number("licenseExpirationTimestamp", before?.LicenseExpirationSeconds),
    Environment: env ?? before?.Environment ?? {},
    ContainerConfig: containerConfig ?? before?.ContainerConfig ?? {},
    Detail: { ...before?.Detail, ...rest },
    CreatedAtMs: before?.CreatedAtMs ?? context.nowMs,
    ModifiedAtMs: context.nowMs,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/** A build as the API shows it. */
export function buildView(build: EngineBuild): Record<string, unknown> {
  return {
    ...build.Detail,
    buildDefaultTTL: build.DefaultTTLSeconds,
    buildID: build.ID,
    buildState: build.State,
    containerConfig: build.ContainerConfig,
    createdDateTime: formatTimestamp(build.CreatedAtMs),
    diskFreeBytes: build.DiskFreeBytes,
    dockerImage: build.DockerImage,
    engineID: build.EngineID,
    env: build.Environment,
    licenseExpirationTimestamp: build.LicenseExpirationSeconds,
    modifiedDateTime: formatTimestamp(build.ModifiedAtMs),
    softGPULimit: build.SoftGPULimit,
    softMemoryBytesLimit: build.SoftMemoryBytesLimit,
    softVCPULimit: build.SoftVCPULimit,
    version: build.Version,
  };
}

/** The build that runs: the newest active one whose license has not expired. */
export function activeBuild(builds: readonly EngineBuild[], nowMs: number): EngineBuild | undefined {
  const usable = builds.filter(
    ({ State, LicenseExpirationSeconds: until }) =>
      State === BuildState.active && (until === 0 || until * 1000 > nowMs),
  );
  return usable.reduce<EngineBuild | undefined>(
    (best, each) => (best && best.Version > each.Version ? best : each),
    undefined,
  );
}

function inRange(field: string, value: number, min: number, max: number): number {
  if (value < min || value > max) throw errors.invalid({ field, expected: `between ${min} and ${max}` });
  return value;
}

function checkTexts(detail: object): void {
  if (JSON.stringify(detail).length > TEXT_MAX_CHARS)
    throw errors.invalid({ field: "the body", expected: `at most ${TEXT_MAX_CHARS} characters` });
}
