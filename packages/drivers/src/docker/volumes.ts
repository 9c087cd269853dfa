import * as path from "node:path";

import type { ConfigReader } from "../config/config-reader.js";
import { errors } from "../contract/errors.js";
import type { Engine } from "../engine/engine.js";
import { volumeMounts } from "../container/container-mounts.js";

/** The body of the Engine's "Create a volume". */
interface VolumeSpec {
  readonly Name: string;
  readonly Driver: string;
  readonly DriverOpts: Readonly<Record<string, string>>;
  readonly Labels: Readonly<Record<string, string>>;
}

/**
 * Creates the volumes for which a job sets a driver or options. This cannot be left to the container's creation: Podman
 * would ignore both and create a local directory, and every engine reuses an existing volume of the same name without
 * comparing them. @throws `containerFailed`
 */
export async function createVolumes(engine: Engine, reader: ConfigReader): Promise<void> {
  for (const volume of describedVolumes(reader)) {
    const request = { method: "POST" as const, path: "/volumes/create", body: volume };
    const found = await engine.json<{ Driver: string; Options?: Record<string, string> | null }>(request);
    if (matchesSpec(found, volume)) continue;
    const reason = `the node has a volume ${volume.Name} of another driver or with other options: remove it, or give this one another name`;
    throw errors.containerFailed({ reason });
  }
}

function describedVolumes(reader: ConfigReader): VolumeSpec[] {
  const driver = reader.string("volume_driver");
  const sources = driver === "" ? [] : reader.strings("volumes").map((volume) => volume.split(":")[0] ?? "");
  const named = sources.filter((source) => !path.isAbsolute(source));
  const described = volumeMounts(reader).filter((mount) => mount.string("source") !== "");
  return [
    ...named.map((Name) => ({ Name, Driver: driver, DriverOpts: {}, Labels: {} })),
    ...described.flatMap((mount) =>
      mount.blocks("volume_options").map((options) => {
        const [config] = options.blocks("driver_config");
        const Driver = config?.string("name") || "local";
        const DriverOpts = config?.map("options") ?? {};
        return { Name: mount.string("source"), Driver, DriverOpts, Labels: options.map("labels") };
      }),
    ),
  ];
}

/** Options are compared only for the `local` driver, because each plugin reports them differently. */
function matchesSpec(
  { Driver, Options }: { Driver: string; Options?: Readonly<Record<string, string>> | null },
  wanted: VolumeSpec,
): boolean {
  if (Driver !== "local" || wanted.Driver !== "local") return Driver.split(":")[0] === wanted.Driver.split(":")[0];
  return Object.entries(wanted.DriverOpts).every(([name, value]) => Options?.[name] === value);
}
