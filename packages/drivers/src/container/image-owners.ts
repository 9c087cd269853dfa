// Finds out whose an engine's images are when the node has no list of them: after an upgrade, or after damage.
import { mkdir, readdir, rename, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { appendTo, isRecord } from "@steppe/shared";

import { ConfigReader } from "../config/config-reader.js";
import type { StartedTask } from "../contract/image-source.js";
import type { Engine } from "../engine/engine.js";
import { containerName, inspectContainer } from "./containers.js";
import {
  idOf,
  type ImageDetails,
  inspectImage,
  isStoredName,
  layersOf,
  listImages,
  namesOf,
  parseReference,
  repositoryOf,
  skipUnreadable,
} from "./image-details.js";
import { isIngress, isSameTenant, markOf, shortHash, tenantOf } from "./tenants.js";

export const ARCHIVE_SOURCE = "archive";
/** In a tenant's place for the ID of a refused image, which stays in the engine with the layers of others. */
export const REFUSED = "!";
/** In a tenant's place for a repository that any of several namespaces may have used. */
const UNKNOWN = "?";
/** In a tenant's place until the servers are upgraded. Such an image stays shared, as in the earlier release. */
export const UNDECIDED = "~";
/** In a hash's place: the tenant has begun a private pull or load. */
export const BEGUN = "begun";

/** By an image's ID or a layer's digest. */
export type Parts = Record<string, { users: string[]; readonly source: string }>;

/** The tenant has brought a private image from the source with this hash. */
export interface Origin {
  readonly tenant: string;
  readonly hash: string;
}

/** A task that has run, and its image if the engine has that. */
interface Use {
  readonly tenant: string;
  readonly name: string;
  readonly reader: ConfigReader;
  readonly image: ImageDetails | undefined;
}

/** It does not throw for an invalid block, because one task's must not stop the list of all images. */
export const hasOwnLogin = ({ values }: ConfigReader): boolean =>
  [values["auth"]]
    .flat()
    .some((auth) => isRecord(auth) && [auth["username"], auth["password"]].some((each) => (each ?? "") !== ""));

/** Each is the name of an empty file, which is never rewritten, and has no content that could be damaged. */
export async function addOrigin(directory: string, { tenant, hash }: Origin): Promise<void> {
  await mkdir(directory, { recursive: true });
  await writeFile(path.join(directory, `${hash}.${tenant}`), "", { flag: "a", mode: 0o600 });
}

export async function readOrigins(directory: string): Promise<Origin[]> {
  const names = await readdir(directory).catch(() => []);
  return names.map((name) => name.split(".")).map(([hash = "", tenant = ""]) => ({ tenant, hash }));
}

export async function usesOf(engine: Engine, tasks: readonly StartedTask[]): Promise<Use[]> {
  const uses: Use[] = [];
  for (const task of tasks) {
    const reader = new ConfigReader(task.config);
    const name = reader.string("image").replace(/^(docker|https?):\/\//, "");
    const container = await inspectContainer(engine, containerName(task)).catch(skipUnreadable);
    // The name in an archive says nothing about the engine's image of that name.
    const reference = container?.Image ?? (loadsArchive(reader) ? "" : name);
    const image = reference ? await inspectImage(engine, reference).catch(skipUnreadable) : undefined;
    uses.push({ tenant: tenantOf(task), name, reader, image });
  }
  return uses;
}

const loadsArchive = (reader: ConfigReader): boolean =>
  reader.string("load") !== "" || /^(docker|oci)-archive:/.test(reader.string("image"));

/** Docker lists none for an image that was built or loaded on the node. */
const repositoriesOf = (image: ImageDetails | undefined): string[] =>
  (image ? namesOf(image) : [])
    .filter((name) => name.includes("@"))
    .map((name) => repositoryOf(parseReference(name).name));

/** Earlier releases had neither logins nor stored images, so a task's own settings show what was private. */
function originsOf({ tenant, name, reader, image }: Use): Origin[] {
  if (loadsArchive(reader)) return [{ tenant, hash: shortHash(ARCHIVE_SOURCE) }];
  if (!hasOwnLogin(reader)) return [];
  const written = parseReference(name).name;
  const resolved = repositoriesOf(image).filter((each) => written.includes("${") || each.endsWith(`/${written}`));
  return [repositoryOf(written), ...resolved].map((source) => ({ tenant, hash: shortHash(source) }));
}

/**
 * The private sources of an earlier release. A repository that no task shows to be open can be that of a collected job.
 * So can an image without a name, for which the last origin stands.
 */
export async function inheritedOrigins(engine: Engine, uses: readonly Use[]): Promise<Origin[]> {
  const known = uses.flatMap(originsOf);
  const used = uses.flatMap(({ image }) => repositoriesOf(image)).map(shortHash);
  const shown = new Set([...used, ...known.map(({ hash }) => hash)]);
  const [first = "default", ...others] = uses.map(({ tenant }) => tenant).filter((each) => !isIngress(each));
  const tenant = others.every((each) => isSameTenant(each, first)) ? UNDECIDED : UNKNOWN;
  // Podman gives this host to an image that was built on the node.
  const pulled = (await listImages(engine)).flatMap(repositoriesOf).filter((each) => !each.startsWith("localhost/"));
  const unexplained = [...new Set(pulled.map(shortHash))].filter((hash) => !shown.has(hash));
  return [...known, ...[...unexplained, shortHash("")].map((hash) => ({ tenant, hash }))];
}

/** The cluster's only tenant gets them, so that an image which the operator has pulled with a login still runs. */
export function decideParts(parts: Parts, onlyTenant: string): void {
  for (const part of Object.values(parts))
    part.users = part.users.map((user) => (user === UNDECIDED ? onlyTenant || UNKNOWN : user));
}

export async function decideOrigins(directory: string, onlyTenant: string): Promise<void> {
  for (const { tenant, hash } of await readOrigins(directory))
    if (tenant === UNDECIDED)
      await rename(path.join(directory, `${hash}.${tenant}`), path.join(directory, `${hash}.${onlyTenant || UNKNOWN}`));
}

/** An image from a private source belongs to the tenants that have used that source, and to those that have run it. */
export async function rebuildParts(engine: Engine, origins: readonly Origin[], uses: readonly Use[]): Promise<Parts> {
  const [parts, open, runBy] = [{} as Parts, new Set<string>(), new Map<string, string[]>()];
  if (origins.length === 0) return parts;
  for (const { image, tenant } of uses) if (image) appendTo(runBy, idOf(image), tenant);
  for (const id of new Set([...(await listImages(engine)).map(idOf), ...runBy.keys()])) {
    const image = await inspectImage(engine, id).catch(skipUnreadable);
    const owners = image && ownersOf(image, origins);
    for (const digest of [id, ...layersOf(image)]) {
      if (!owners) open.add(digest);
      else {
        const part = (parts[digest] ??= { users: [], source: owners.source });
        part.users = [...new Set([...part.users, ...owners.users, ...(runBy.get(id) ?? [])])];
      }
    }
  }
  return Object.fromEntries(Object.entries(parts).filter(([digest]) => !open.has(digest)));
}

/** Undefined for an image that is for everybody. */
function ownersOf(image: ImageDetails, origins: readonly Origin[]): Parts[string] | undefined {
  const idHash = shortHash(idOf(image));
  if (origins.some(({ tenant, hash }) => tenant === REFUSED && hash === idHash)) return { users: [], source: "" };
  const [names, tenants] = [namesOf(image), origins.map(({ tenant }) => tenant)];
  // An image without a name is from an archive, or a newer one has taken its name.
  if (names.length === 0) {
    if (tenants.includes(UNDECIDED)) return { users: [UNDECIDED], source: "" };
    return { users: tenants.every((each) => isSameTenant(each, tenants[0] ?? "")) ? tenants : [], source: "" };
  }
  const stored = tenants.filter((each) => names.some((name) => isStoredName(name) && name.includes(markOf(each))));
  const pulls = repositoriesOf(image)
    .map((source) => ({ source, hash: shortHash(source) }))
    .map(({ source, hash }) => ({ source, users: origins.flatMap((each) => (each.hash === hash ? each.tenant : [])) }))
    .filter(({ users }) => users.length > 0);
  if (pulls.length === 0 && !names.every(isStoredName)) return undefined;
  return { users: [...stored, ...pulls.flatMap(({ users }) => users)], source: pulls[0]?.source ?? "" };
}
