// The login for a pull: a task's `auth` block, or the node's file and credential helpers.
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { errorMessage } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";

import type { ConfigReader } from "../config/config-reader.js";
import { errors, recoverable } from "../contract/errors.js";
import type { RegistryCredentials } from "../contract/image-source.js";
import { parseReference } from "./image-details.js";

/** An image's registry, under the name that Docker's configuration file uses. */
export function registryOf(image: string): string {
  const first = image.split("/")[0] ?? "";
  const named = image.includes("/") && (/[.:]/.test(first) || first === "localhost");
  return !named || first === "docker.io" ? "https://index.docker.io/v1/" : first;
}

/** Where the node has registry credentials. */
export interface CredentialSources {
  /** The path of a file written by `docker login`, or "". */
  readonly authFile: string;
  /** The NAME of a program `docker-credential-NAME`, which is used if the file has no credentials for a registry. */
  readonly authHelper?: string;
}

/** The credentials of a task's `auth` block, or else the node's. @throws `imageFailed` */
export async function findCredentials(
  image: string,
  reader: ConfigReader,
  { authFile, authHelper = "" }: CredentialSources,
): Promise<RegistryCredentials | undefined> {
  const [auth] = reader.blocks("auth");
  const given = {
    username: auth?.string("username") ?? "",
    password: auth?.string("password") ?? "",
    email: auth?.string("email") ?? "",
    serverAddress: auth?.string("server_address") ?? "",
  };
  if (given.username !== "" || given.password !== "") return given;
  try {
    const found = authFile === "" ? undefined : await credentialsFromFile(authFile, image);
    return found ?? (authHelper === "" ? undefined : await credentialsFromHelper(authHelper, image));
  } catch (error) {
    if (reader.boolean("auth_soft_fail")) return undefined;
    throw error;
  }
}

interface LoginFile {
  readonly auths?: Readonly<Record<string, LoginEntry>>;
  /** Credential helpers: `credHelpers` by registry, and `credsStore` for all other registries. */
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
 * Finds the credentials for an image's registry in a file written by `docker login`. Tries the file's own entries, then
 * the helper for this registry, then the default helper. @throws `imageFailed`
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
  // Until 2014 the entries were at the top level of the file.
  const isOld = [auths, credHelpers, credsStore].every((part) => part === undefined);
  const found = entryOf(isOld ? (login as Readonly<Record<string, LoginEntry>>) : auths, image);
  const own = found && credentialsOf(found, registry);
  if (own) return own;
  const helper = entryOf(credHelpers, image) ?? credsStore;
  return helper ? await credentialsFromHelper(helper, image) : undefined;
}

/**
 * Finds the longest key that matches the image. A key is a registry's host, the URL of its API or, with Podman, a
 * prefix of image names (containers-auth.json(5)).
 */
function entryOf<T>(entries: Readonly<Record<string, T>> | undefined, image: string): T | undefined {
  const registry = normalizeRegistry(registryOf(image));
  const { name } = parseReference(image);
  const wanted = normalizeRegistry(name).startsWith(`${registry}/`) ? normalizeRegistry(name) : `${registry}/${name}`;
  const matching = Object.entries(entries ?? {})
    .map(([name, entry]) => ({ target: normalizeRegistry(name), entry }))
    .filter(({ target }) => `${wanted}/`.startsWith(`${target}/`));
  return matching.sort((a, b) => b.target.length - a.target.length)[0]?.entry;
}

/** Normalizes a registry address. Docker Hub has several names. */
const normalizeRegistry = (address: string): string =>
  address
    .replace(/^https?:\/\//, "")
    .replace(/(?:\/v[12])?\/*$/, "")
    .replace(/^(?:index|registry-1)\.docker\.io(?=\/|$)/, "docker.io");

/** Returns undefined for the empty entry that `docker login` writes if a helper stores the credentials. */
function credentialsOf(entry: LoginEntry, registry: string): RegistryCredentials | undefined {
  const [name = "", ...rest] = Buffer.from(entry.auth ?? "", "base64")
    .toString()
    .split(":");
  const { username = name, password = rest.join(":"), identitytoken: identityToken } = entry;
  if (username === "" && !identityToken) return undefined;
  return { username, password, email: "", serverAddress: registry, ...(identityToken && { identityToken }) };
}

const HELPER_TIMEOUT_MS = 30_000;
/** The user name with which a helper indicates that the secret is an identity token. */
const TOKEN_USER = "<token>";

/**
 * Runs `docker-credential-NAME get` (docs.docker.com, "Credential helper protocol"), which reads the registry from
 * stdin and prints JSON. Returns undefined if it has no credentials. @throws `imageFailed`
 */
async function credentialsFromHelper(name: string, image: string): Promise<RegistryCredentials | undefined> {
  const registry = registryOf(image);
  const program = `docker-credential-${path.basename(name)}`;
  const output = await new Promise<string>((resolve, reject) => {
    const child = execFile(
      program,
      ["get"],
      { timeout: HELPER_TIMEOUT_MS, env: process.env },
      (error, stdout, stderr) => {
        if (!error) return resolve(stdout);
        if (/credentials not found/i.test(stdout + stderr)) return resolve("");
        // The output is safe to show: a helper prints a secret only when it succeeds.
        const absent = (error as { code?: unknown }).code === "ENOENT" && "is not in the agent's PATH";
        const reason = `${program} ${absent || `failed: ${(stdout + stderr).trim() || error.message}`}`;
        reject(recoverable(errors.imageFailed({ image, reason }, error)));
      },
    );
    child.stdin?.on("error", () => undefined);
    child.stdin?.end(registry);
  });
  if (output === "") return undefined;
  try {
    const { Username: username = "", Secret: secret = "" } = JSON.parse(output) as Record<string, string>;
    const common = { email: "", serverAddress: registry };
    if (username === TOKEN_USER) return { ...common, username: "", password: "", identityToken: secret };
    return username === "" && secret === "" ? undefined : { ...common, username, password: secret };
  } catch {
    throw errors.imageFailed({ image, reason: `the output of ${program} is not valid JSON` });
  }
}

/** Encodes as base64url with padding, which engines require (moby, api/pkg/authconfig; podman, pkg/auth). */
export function registryAuth(credentials: RegistryCredentials): string {
  const { username, password, email, serverAddress: serveraddress, identityToken: identitytoken } = credentials;
  return Buffer.from(JSON.stringify({ username, password, email, serveraddress, identitytoken }))
    .toString("base64")
    .replaceAll("+", "-")
    .replaceAll("/", "_");
}
