import type { DestinationRule } from "@steppe/shared/destinations";

import type { ClientConfig } from "../../config/config.js";
import { CLIENT } from "../../config/settings.js";
import type { Getter } from "./source.js";

/** The node's limits and timeouts for artifacts, from `client { artifact }`. */
export interface ArtifactSettings {
  /** Not a setting of the node: it follows from the allocation's namespace. */
  readonly destinationRule?: DestinationRule | undefined;
  /** Stops a download from a web server or a bucket, and its decompression. */
  readonly signal?: AbortSignal | undefined;
  readonly timeoutsMs: Readonly<Record<Getter, number>>;
  readonly httpBytesMax: number;
  readonly unpackedBytesMax: number;
  /** 0 means unlimited. */
  readonly unpackedFilesMax: number;
  /** Directories of this node that jobs may copy from. */
  readonly allowedDirectories: readonly string[];
  /** The agent's environment variables that downloads may use, in addition to the proxy variables. */
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** The timeout for a copy from a local directory. */
const FILE_TIMEOUT_MS = 30 * 60_000;

export function artifactSettings({ artifact }: Pick<ClientConfig, "artifact">): ArtifactSettings {
  const settings = CLIENT.properties.artifact.settle(artifact);
  const inherited = settings.set_environment_variables.split(",").map((name) => name.trim());
  return {
    timeoutsMs: {
      http: settings.http_read_timeout,
      git: settings.git_timeout,
      hg: settings.hg_timeout,
      s3: settings.s3_timeout,
      gcs: settings.gcs_timeout,
      file: FILE_TIMEOUT_MS,
    },
    httpBytesMax: settings.http_max_size,
    unpackedBytesMax: settings.decompression_limit_size,
    unpackedFilesMax: settings.decompression_limit_file_count,
    allowedDirectories: settings.allowed_directories,
    environment: Object.fromEntries(inherited.map((name) => [name, process.env[name]])),
  };
}
