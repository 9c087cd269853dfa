import { posix } from "node:path";

import { type ImageReport, namesRegistry, registryHostOf, STORED_IMAGE_PREFIX } from "@steppe/structs";

import { type Engine, engineStatus } from "../engine/engine.js";

/** The fields of the engine's "Inspect an image" response that the drivers use. Durations are in nanoseconds. */
export interface ImageDetails {
  readonly Id: string;
  readonly Architecture?: string;
  readonly Created?: string;
  readonly RootFS?: { readonly Layers?: readonly string[] | null };
  readonly RepoTags?: readonly string[] | null;
  readonly RepoDigests?: readonly string[] | null;
  readonly Config?: {
    readonly Healthcheck?: {
      readonly Test?: readonly string[] | null;
      readonly Interval?: number;
      readonly Timeout?: number;
      readonly StartPeriod?: number;
      readonly Retries?: number;
    } | null;
    readonly Cmd?: readonly string[] | null;
    readonly Entrypoint?: readonly string[] | null;
    readonly Env?: readonly string[] | null;
    readonly Shell?: readonly string[] | null;
    readonly StopSignal?: string;
    readonly Volumes?: object | null;
  } | null;
}

/** Looks an image up by name, digest or ID. Returns undefined if the engine lacks it. */
export async function inspectImage(engine: Engine, image: string, api = ""): Promise<ImageDetails | undefined> {
  try {
    return await engine.json<ImageDetails>({ path: `${api}/images/${encodeURIComponent(image)}/json` });
  } catch (error) {
    if (engineStatus(error) === 404) return undefined;
    throw error;
  }
}

export function healthcheckCommand(image: ImageDetails | undefined): readonly string[] | undefined {
  const { Healthcheck: check, Shell: shell } = image?.Config ?? {};
  const [form, ...words] = check?.Test ?? [];
  if (form === "CMD-SHELL") return [...(shell ?? ["/bin/sh", "-c"]), words.join(" ")];
  return form === "CMD" ? words : undefined;
}

/** The absolute paths of the image's VOLUMEs. */
export const volumesOf = (image: ImageDetails | undefined): string[] =>
  [...new Set(Object.keys(image?.Config?.Volumes ?? {}).map((volume) => posix.resolve("/", volume)))].sort();

/** Docker completes `app` to `docker.io/library/app`, and Podman to that or to `localhost/app`. */
export const shortName = (name: string): string =>
  name.replace(/^((index\.)?docker\.io\/|localhost\/)?(library\/)?/, "");

/** `repository` is the image's name without a tag. The same image can have another digest in another repository. */
export function reportOf(image: ImageDetails, repository: string): Omit<ImageReport, "IsPulled" | "Warning"> {
  const digest = image.RepoDigests?.find((each) => shortName(each).startsWith(`${shortName(repository)}@`));
  const { Interval = 0, Timeout = 0, StartPeriod = 0, Retries = 0 } = image.Config?.Healthcheck ?? {};
  const DataDirectory = image.Config?.Env?.find((entry) => /^PGDATA=.{1,1024}$/.test(entry))?.slice("PGDATA=".length);
  return {
    ID: idOf(image),
    Digest: digest?.replace(/^[^@]*/, () => repository) ?? "",
    Created: image.Created ?? "",
    Volumes: volumesOf(image),
    Program: /^[\w.-]{0,64}/.exec(posix.basename(image.Config?.Cmd?.[0] ?? ""))?.[0] ?? "",
    ...(DataDirectory && { DataDirectory }),
    Healthcheck: healthcheckCommand(image) ? { Interval, Timeout, StartPeriod, Retries } : null,
  };
}

/** Splits an image into name and tag. A registry's port has a colon too, so a tag can only follow the last slash. */
export function parseReference(image: string): { name: string; tag: string } {
  const at = image.indexOf("@");
  const named = at > 0 ? image.slice(0, at) : image;
  const colon = named.indexOf(":", named.lastIndexOf("/") + 1);
  const [name, tag] = colon < 0 ? [named, "latest"] : [named.slice(0, colon), named.slice(colon + 1)];
  // A digest is more specific than a tag, and not every engine accepts both.
  return { name, tag: at > 0 ? image.slice(at + 1) : tag };
}

/** `HOST/PATH`, for a name without a tag. */
export function repositoryOf(name: string): string {
  const [host, rest] = [registryHostOf(name), namesRegistry(name) ? name.slice(name.indexOf("/") + 1) : name];
  return `${host}/${host === "docker.io" && !rest.includes("/") ? "library/" : ""}${rest}`;
}

export const idOf = ({ Id }: ImageDetails): string => Id.replace(/^(?!sha256:)/, "sha256:");
export const layersOf = (image: ImageDetails | undefined): readonly string[] => image?.RootFS?.Layers ?? [];
export const isStoredName = (name: string): boolean => name.startsWith(STORED_IMAGE_PREFIX);

export const namesOf = ({ RepoTags, RepoDigests }: ImageDetails): string[] =>
  [...(RepoTags ?? []), ...(RepoDigests ?? [])].filter((name) => !name.startsWith("<none>"));

/** The rows have no layers. */
export const listImages = (engine: Engine): Promise<ImageDetails[]> => engine.json({ path: "/images/json" });

/** Undefined if the engine cannot read the image. */
export const readLayers = (engine: Engine, id: string): Promise<readonly string[] | undefined> =>
  inspectImage(engine, id).then(layersOf, skipUnreadable);

/** One image or name that the engine cannot read must not stop all others. */
export function skipUnreadable(error: unknown): undefined {
  if (engineStatus(error) === undefined) throw error;
}
