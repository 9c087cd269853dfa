import type { ClientConfig } from "../../config/config.js";
import { CLIENT } from "../../config/settings.js";
import type { Getter } from "./source.js";

/** What the node allows artifacts, and how long it waits for them: its block `client { artifact }`. */
export interface ArtifactSettings {
  readonly timeoutsMs: Readonly<Record<Getter, number>>;
  readonly httpBytesMax: number;
  readonly unpackedBytesMax: number;
  /** 0 for any number. */
  readonly unpackedFilesMax: number;
  /** Directories of this node that jobs may copy from. */
  readonly allowedDirectories: readonly string[];
  /** What getters see of the agent's environment, besides its proxies. */
  readonly environment: Readonly<Record<string, string | undefined>>;
}

/** A copy from a directory of the node. */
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
