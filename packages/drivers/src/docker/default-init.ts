// A container's first process adopts its orphans, such as the children of an interrupted command or a health check.
// PostgreSQL takes one that a signal ends, or that exits with more than 1, for a crashed backend, and drops all
// connections. So the engine's init runs before it.
import { posix } from "node:path";

import type { ContainerSpec } from "../container/container-spec.js";
import type { ImageDetails } from "../container/image-details.js";
import type { EngineVersion } from "../engine/engine.js";

/** Another entrypoint can be an init that must be the first process, as that of s6 is. */
const PLAIN_ENTRYPOINT = /^(docker-)?entrypoint(\.sh)?$/;

/** Docker lists its init only if that is installed. Without it, a container that asks for it does not start. */
export const hasInit = ({ Components: components = [] }: EngineVersion): boolean =>
  components.some(({ Name }) => Name === "docker-init");

export function startsPostgres(
  spec: Pick<ContainerSpec, "Entrypoint" | "Cmd">,
  image: ImageDetails["Config"],
): boolean {
  const entrypoint = spec.Entrypoint ?? image?.Entrypoint ?? [];
  // An entrypoint of the task discards the image's command.
  const command = spec.Cmd ?? (spec.Entrypoint ? [] : (image?.Cmd ?? []));
  const [first, second] = [...entrypoint, ...command].filter((word) => word !== "");
  const isWrapped = PLAIN_ENTRYPOINT.test(posix.basename(first ?? ""));
  // The published images put their own command before arguments that begin with an option.
  const program = !isWrapped ? first : second?.startsWith("-") ? image?.Cmd?.[0] : second;
  return posix.basename(program ?? "") === "postgres";
}
