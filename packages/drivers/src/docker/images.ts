import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { openRegularFile } from "@steppe/linux";
import { type Clock, errorMessage } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";

import { errors } from "../contract/errors.js";
import { type Engine, engineStatus } from "../engine/engine.js";
import { progressFailure, progressLines, type PullProgress } from "../engine/progress.js";

/** How to prove oneself to a registry. Never shown in logs or events. */
export interface RegistryCredentials {
  readonly username: string;
  readonly password: string;
  readonly email: string;
  readonly serverAddress: string;
  /** What some registries (Azure's) give in exchange for a password. */
  readonly identityToken?: string;
}

export interface ImageRequest {
  readonly image: string;
  readonly forcePull: boolean;
  /** For the whole pull. */
  readonly timeoutMs: number;
  /** How long the engine may be silent during it; for ever by default. */
  readonly activityTimeoutMs?: number;
  readonly credentials: RegistryCredentials | undefined;
  /** A pull without credentials follows where one with them fails. */
  readonly softFail: boolean;
  /** An archive of images in the file system, instead of a registry. */
  readonly archive: string | undefined;
  readonly notify: (message: string) => void;
  readonly signal: AbortSignal;
}

interface Download {
  readonly request: ImageRequest;
  readonly name: string;
  readonly tag: string;
  readonly signal: AbortSignal;
  readonly onActivity: () => void;
}

const ACTIVITY_LOOK_MS = 1_000;
const FIRST_REPORT_MS = 5_000;
const REPORT_INTERVAL_MS = 30_000;

/** Sees to it that images are there. Tasks that want the same image at the same time share one pull. */
export class Images {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #pulls = new Map<string, Promise<void>>();

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Resolves with the image's id. @throws `imageFailed`, which may be tried again */
  async ensure(request: ImageRequest): Promise<string> {
    const { image, archive } = request;
    if (archive !== undefined) await this.#load(archive, request.signal);
    const { name, tag } = parseReference(image);
    const mutable = tag === "latest" && archive === undefined;
    const known = await this.#idOf(image);
    if (known !== undefined && !request.forcePull && !mutable) return known;
    try {
      await this.#pullOnce(request, name, tag);
    } catch (error) {
      // An image that was made on this machine is in no registry: what is here will do, unless the job insists.
      if (known !== undefined && !request.forcePull) return known;
      throw error;
    }
    const id = await this.#idOf(image);
    if (id === undefined) throw recoverable(errors.imageFailed({ image, reason: "it is not there after its pull" }));
    return id;
  }

  async #idOf(image: string): Promise<string | undefined> {
    try {
      const { Id } = await this.#engine.json<{ Id: string }>({ path: `/images/${encodeURIComponent(image)}/json` });
      return Id;
    } catch (error) {
      if (engineStatus(error) === 404) return undefined;
      throw error;
    }
  }

  async #pullOnce(request: ImageRequest, name: string, tag: string): Promise<void> {
    const key = `${name}:${tag}\0${request.credentials?.username ?? ""}\0${request.credentials?.serverAddress ?? ""}`;
    let pull = this.#pulls.get(key);
    if (pull === undefined) {
      pull = this.#pull(request, name, tag).finally(() => this.#pulls.delete(key));
      this.#pulls.set(key, pull);
    }
    request.notify("Downloading image");
    await Promise.race([pull, aborted(request.signal, request.image)]);
  }

  async #pull(request: ImageRequest, name: string, tag: string): Promise<void> {
    const { image, credentials, softFail, timeoutMs, activityTimeoutMs = Infinity } = request;
    // Others may wait for this pull too: its first task's end is no reason to break it off.
    const stop = new AbortController();
    const giveUp = (reason: string): void => stop.abort(new Error(reason));
    const whole = this.#clock.after(timeoutMs, () => giveUp(`it took longer than ${timeoutMs / 1000}s`), true);
    let heardAtMs = this.#clock.monotonicMs();
    const onActivity = (): void => void (heardAtMs = this.#clock.monotonicMs());
    const silence = this.#clock.every(
      Math.min(ACTIVITY_LOOK_MS, activityTimeoutMs),
      () => {
        if (this.#clock.monotonicMs() - heardAtMs >= activityTimeoutMs)
          giveUp(`the engine has not reported any progress for ${activityTimeoutMs / 1000}s`);
      },
      true,
    );
    const place = { request, name, tag, signal: stop.signal, onActivity };
    try {
      await this.#download(place, credentials).catch(async (error: unknown) => {
        if (!softFail || !credentials || stop.signal.aborted) throw error;
        await this.#download(place, undefined);
      });
    } catch (error) {
      const cause = (stop.signal.aborted ? stop.signal.reason : error) as Error;
      throw recoverable(errors.imageFailed({ image, reason: cause.message }, error));
    } finally {
      whole.clear();
      silence.clear();
    }
  }

  async #download(
    { request, name, tag, signal, onActivity }: Download,
    credentials: RegistryCredentials | undefined,
  ): Promise<void> {
    const body = await this.#engine.stream({
      method: "POST",
      path: `/images/create?fromImage=${encodeURIComponent(name)}&tag=${encodeURIComponent(tag)}`,
      ...(credentials && { headers: { "X-Registry-Auth": registryAuth(credentials) } }),
      endless: true,
      signal,
    });
    const layers = new Map<string, PullProgress>();
    let reportAtMs = this.#clock.monotonicMs() + FIRST_REPORT_MS;
    for await (const line of progressLines(body)) {
      onActivity();
      const failure = progressFailure(line);
      if (failure !== undefined) throw new Error(failure);
      if (line.id !== undefined && line.progressDetail !== undefined) layers.set(line.id, line);
      if (this.#clock.monotonicMs() < reportAtMs) continue;
      reportAtMs = this.#clock.monotonicMs() + REPORT_INTERVAL_MS;
      request.notify(`Docker image pull progress: ${describe(layers)}`);
    }
  }

  async #load(archive: string, signal: AbortSignal): Promise<void> {
    const headers = { "Content-Type": "application/x-tar" };
    const request = { method: "POST" as const, path: "/images/load?quiet=1", headers, endless: true, signal };
    try {
      const file = await openRegularFile(archive);
      const body = await this.#engine.stream({ ...request, body: file.createReadStream() });
      for await (const line of progressLines(body)) if (line.error !== undefined) throw new Error(line.error);
    } catch (error) {
      throw errors.imageFailed({ image: path.basename(archive), reason: (error as Error).message }, error);
    }
  }
}

/** A registry's port has a colon too: only what follows the last slash can be a tag. */
function parseReference(image: string): { name: string; tag: string } {
  const at = image.indexOf("@");
  const named = at > 0 ? image.slice(0, at) : image;
  const colon = named.indexOf(":", named.lastIndexOf("/") + 1);
  const [name, tag] = colon < 0 ? [named, "latest"] : [named.slice(0, colon), named.slice(colon + 1)];
  // A digest says more than a tag, and not every engine takes both.
  return { name, tag: at > 0 ? image.slice(at + 1) : tag };
}

/** The host that an image comes from, as Docker's own configuration names it. */
function registryOf(image: string): string {
  const first = image.split("/")[0] ?? "";
  const named = image.includes("/") && (/[.:]/.test(first) || first === "localhost");
  return !named || first === "docker.io" ? "https://index.docker.io/v1/" : first;
}

interface LoginFile {
  readonly auths?: Readonly<Record<string, LoginEntry>>;
  /** Programs that keep credentials: for some registries, and for all others. */
  readonly credHelpers?: Readonly<Record<string, string>>;
  readonly credsStore?: string;
}

interface LoginEntry {
  readonly auth?: string;
  readonly username?: string;
  readonly password?: string;
  readonly identitytoken?: string;
}

/**
 * What `docker login` knows of this image's registry (docs.docker.com, "docker login"): from its configuration file itself, else from the program
 * that the file names for this registry, else from the one for all.
 * @throws `imageFailed`
 */
export async function credentialsFromFile(file: string, image: string): Promise<RegistryCredentials | undefined> {
  const bytes = await readFile(file.replace(/^~/, os.homedir())).catch(() => undefined);
  if (bytes === undefined || bytes.length === 0) return undefined;
  let login: LoginFile;
  try {
    login = readJson(bytes, file) as LoginFile;
  } catch (error) {
    throw errors.imageFailed({ image, reason: errorMessage(error) }, error);
  }
  const registry = registryOf(image);
  const { auths, credHelpers, credsStore } = login;
  // Until 2014 the file was nothing but its entries.
  const isOld = [auths, credHelpers, credsStore].every((part) => part === undefined);
  const found = entryOf(isOld ? (login as Readonly<Record<string, LoginEntry>>) : auths, image);
  const own = found && credentialsOf(found, registry);
  if (own) return own;
  const helper = entryOf(credHelpers, image) ?? credsStore;
  return helper ? await credentialsFromHelper(helper, image) : undefined;
}

/**
 * Entries are named by a registry's host, by the address of its API, or, Podman's, by the beginning of its images' names (containers-auth.json(5)):
 * the longest that fits counts.
 */
function entryOf<T>(entries: Readonly<Record<string, T>> | undefined, image: string): T | undefined {
  const registry = placeOf(registryOf(image));
  const { name } = parseReference(image);
  const wanted = placeOf(name).startsWith(`${registry}/`) ? placeOf(name) : `${registry}/${name}`;
  const fitting = Object.entries(entries ?? {})
    .map(([name, entry]) => ({ place: placeOf(name), entry }))
    .filter(({ place }) => `${wanted}/`.startsWith(`${place}/`));
  return fitting.sort((a, b) => b.place.length - a.place.length)[0]?.entry;
}

/** Docker Hub has several names. */
const placeOf = (address: string): string =>
  address
    .replace(/^https?:\/\//, "")
    .replace(/(?:\/v[12])?\/*$/, "")
    .replace(/^(?:index|registry-1)\.docker\.io(?=\/|$)/, "docker.io");

/** Undefined for the empty entry that a login leaves whose credentials are kept elsewhere. */
function credentialsOf(entry: LoginEntry, registry: string): RegistryCredentials | undefined {
  const [name = "", ...rest] = Buffer.from(entry.auth ?? "", "base64")
    .toString()
    .split(":");
  const { username = name, password = rest.join(":"), identitytoken: identityToken } = entry;
  if (username === "" && !identityToken) return undefined;
  return { username, password, email: "", serverAddress: registry, ...(identityToken && { identityToken }) };
}

const HELPER_MS = 30_000;
/** What helpers say in place of a user's name when the secret is an identity token. */
const TOKEN_USER = "<token>";

/**
 * Asks `docker-credential-NAME` (docs.docker.com, "Credential helper protocol"): the registry goes in, JSON comes out. Undefined where it has none.
 * @throws `imageFailed`
 */
export async function credentialsFromHelper(name: string, image: string): Promise<RegistryCredentials | undefined> {
  const registry = registryOf(image);
  const program = `docker-credential-${path.basename(name)}`;
  const answer = await new Promise<string>((resolve, reject) => {
    const child = execFile(program, ["get"], { timeout: HELPER_MS, env: process.env }, (error, stdout, stderr) => {
      if (!error) return resolve(stdout);
      if (/credentials not found/i.test(stdout + stderr)) return resolve("");
      // Its output could hold a secret only when it succeeds.
      const absent = (error as { code?: unknown }).code === "ENOENT" && "is not in the agent's PATH";
      const reason = `${program} ${absent || `failed: ${(stdout + stderr).trim() || error.message}`}`;
      reject(recoverable(errors.imageFailed({ image, reason }, error)));
    });
    child.stdin?.on("error", () => undefined);
    child.stdin?.end(registry);
  });
  if (answer === "") return undefined;
  try {
    const { Username: username = "", Secret: secret = "" } = JSON.parse(answer) as Record<string, string>;
    const common = { email: "", serverAddress: registry };
    if (username === TOKEN_USER) return { ...common, username: "", password: "", identityToken: secret };
    return username === "" && secret === "" ? undefined : { ...common, username, password: secret };
  } catch {
    throw errors.imageFailed({ image, reason: `the answer of ${program} is no JSON` });
  }
}

/** Base64 for addresses, with its padding: engines take none without it (moby, api/pkg/authconfig; podman, pkg/auth). */
function registryAuth(credentials: RegistryCredentials): string {
  const { username, password, email, serverAddress: serveraddress, identityToken: identitytoken } = credentials;
  return Buffer.from(JSON.stringify({ username, password, email, serveraddress, identitytoken }))
    .toString("base64")
    .replaceAll("+", "-")
    .replaceAll("/", "_");
}

function describe(layers: ReadonlyMap<string, PullProgress>): string {
  const all = [...layers.values()];
  const done = all.filter(({ status = "" }) => /complete|exists/i.test(status)).length;
  const bytes = (field: "current" | "total"): number =>
    all.reduce((sum, { progressDetail }) => sum + (progressDetail?.[field] ?? 0), 0);
  const [current, total] = [bytes("current"), bytes("total")].map((value) => (value / 1e6).toFixed(1));
  return `${done} of ${all.length} layers, ${current} of ${total} MB`;
}

function aborted(signal: AbortSignal, image: string): Promise<never> {
  return new Promise((_, reject) => {
    const fail = (): void => reject(errors.imageFailed({ image, reason: "the task is no longer wanted" }));
    if (signal.aborted) fail();
    else signal.addEventListener("abort", fail, { once: true });
  });
}

function recoverable<E extends Error>(error: E): E {
  return Object.assign(error, { recoverable: true });
}
