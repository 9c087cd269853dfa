// Which services are built, with which arguments of `docker build`, and the project once their images are known.
import { resolve } from "node:path";

import { isRecord } from "@steppe/shared";
import { STORED_IMAGE_PREFIX, storedNameOf } from "@steppe/structs";

import type { LoadedProject } from "../model/load-project.js";
import type { FileReference, Project, Service } from "../model/project.js";

export interface Build {
  readonly service: string;
  /** The name that Compose gives the image. */
  readonly image: string;
  /** As the file has them. Empty if the nodes decide. */
  readonly platforms: readonly string[];
  /** Without the tag and the platform. The last one is the context. */
  readonly args: readonly string[];
  /** The values of secrets, which must not be among a process's arguments. */
  readonly environment: Readonly<Record<string, string>>;
  /** An inline Dockerfile. */
  readonly input: string;
}

export interface BuiltImage {
  readonly reference: string;
  readonly platform: string;
}

/** The flag of `docker build` for each key. It is repeated for each value. */
const FLAGS = {
  target: "target",
  network: "network",
  shm_size: "shm-size",
  isolation: "isolation",
  args: "build-arg",
  labels: "label",
  cache_from: "cache-from",
  cache_to: "cache-to",
  entitlements: "allow",
  no_cache_filter: "no-cache-filter",
  ssh: "ssh",
  tags: "tag",
};
const SWITCHES = { no_cache: "no-cache", pull: "pull" };
const SERVICE_CONTEXT = /^([^=]*)=service:(.*)$/;

export const imageNameOf = ({ name: project, services }: Project, service: string): string =>
  services[service]?.image ||
  `${project}-${service}`
    .toLowerCase()
    .replace(/[._-]{2,}/g, "-")
    .replace(/^[._-]|[._-]$/g, "");

/** The same for all services that name one image. */
export const sharedNameOf = (project: Project, service: string): string =>
  imageNameOf(project, service).replace(/:latest$/, "");

const withoutTag = (image: string): string => image.replace(/(:[^:/@]*)?(@.*)?$/, "");

/**
 * With `image` too, a registry or the nodes may have the image. Unless `flag` decides, the service then stays with the
 * source of the images that the project runs, so that a forgotten flag never releases other code.
 */
export function isBuilt(
  { build, image, pull_policy }: Service,
  running: readonly string[],
  flag: boolean | undefined,
): boolean {
  if (!build || !image) return build !== undefined;
  if (flag !== undefined) return flag;
  const runs = (name: string): boolean => running.map(withoutTag).includes(withoutTag(name));
  if (runs(STORED_IMAGE_PREFIX + storedNameOf(image))) return true;
  // No team can push to a name without a slash.
  return !runs(image) && (pull_policy === "build" || !image.includes("/"));
}

/** The builds of these services. One comes after those that it depends on, because its `FROM` may name their image. */
export function buildsOf(project: Project, services: readonly string[]): Build[] {
  const seen = new Set<string>();
  const builds: Build[] = [];
  const visit = (name: string): void => {
    const service = project.services[name];
    if (!service || seen.has(name)) return;
    seen.add(name);
    const contexts = textsOf(service.build?.["additional_contexts"]).flatMap(
      (each) => SERVICE_CONTEXT.exec(each)?.[2] ?? [],
    );
    for (const other of [...contexts, ...Object.keys(service.depends_on ?? {})]) visit(other);
    if (service.build && services.includes(name)) builds.push(buildOf(project, name, service.build));
  };
  for (const name of services) visit(name);
  return builds;
}

/** A text, a list, or a map as `KEY=VALUE`. */
function textsOf(value: unknown): string[] {
  if (!isRecord(value)) return [value ?? []].flat().map(String);
  return Object.entries(value).map(([key, each]) => [key, ...textsOf(each)].join("="));
}

function buildOf(project: Project, service: string, build: NonNullable<Service["build"]>): Build {
  const { context, dockerfile = "Dockerfile" } = build;
  const [input = ""] = textsOf(build["dockerfile_inline"]);
  const isRemote = /:\/\/|^(github\.com\/|git@)/.test(context);
  const environment: Record<string, string> = {};
  const secrets = ((build["secrets"] ?? []) as FileReference[]).map(({ source, target = source }, at) => {
    const { file, content } = project.secrets?.[source] ?? {};
    if (file !== undefined) return `id=${target},src=${file}`;
    if (content !== undefined) environment[`STEPPE_BUILD_SECRET_${at}`] = content;
    return `id=${target},env=STEPPE_BUILD_SECRET_${at}`;
  });
  const contexts = textsOf(build["additional_contexts"]).map((each) =>
    each.replace(
      SERVICE_CONTEXT,
      (_, name: string, other: string) => `${name}=docker-image://${imageNameOf(project, other)}`,
    ),
  );
  const limits = Object.entries((build["ulimits"] ?? {}) as NonNullable<Service["ulimits"]>).map(
    ([name, limit]) => `${name}=${typeof limit === "number" ? limit : `${limit.soft ?? 0}:${limit.hard ?? 0}`}`,
  );
  const flags = (flag: string, values: readonly string[]): string[] => values.map((value) => `--${flag}=${value}`);
  const args = [
    `--file=${input ? "-" : isRemote ? dockerfile : resolve(context, dockerfile)}`,
    ...Object.entries(FLAGS).flatMap(([key, flag]) => flags(flag, textsOf(build[key]))),
    ...Object.entries(SWITCHES).flatMap(([key, flag]) => (build[key] ? `--${flag}` : [])),
    ...flags("allow", build["privileged"] ? ["security.insecure"] : []),
    ...flags(
      "add-host",
      textsOf(build["extra_hosts"]).map((each) => each.replace("=", ":")),
    ),
    ...flags("build-context", contexts),
    ...flags("secret", secrets),
    ...flags("ulimit", limits),
    "--",
    context,
  ];
  const platforms = textsOf(project.services[service]?.platform ?? build["platforms"]);
  return { service, image: imageNameOf(project, service), platforms, args, environment, input };
}

/** `built` is by service. A service that only names the image of one that is built gets that image too. */
export function withBuiltImages(loaded: LoadedProject, built: ReadonlyMap<string, BuiltImage>): LoadedProject {
  const { project } = loaded;
  const byName = new Map([...built].map(([service, image]) => [sharedNameOf(project, service), image]));
  const services = Object.assign(Object.create(null), project.services) as Project["services"];
  for (const [name, service] of Object.entries(services)) {
    const { reference: image, platform } = built.get(name) ?? byName.get(sharedNameOf(project, name)) ?? {};
    if (image && platform) services[name] = { ...service, image, platform, pull_policy: "missing" };
  }
  return { ...loaded, project: { ...project, services } };
}
