import { createPrivateKey, sign } from "node:crypto";
import { mkdir, readFile } from "node:fs/promises";
import * as path from "node:path";

import { listObjects } from "@steppe/api";
import { joinInside } from "@steppe/linux";
import { readJson } from "@steppe/shared/json";
import aws4 from "aws4";

import { type Download, download, downloadText, DownloadStatusError } from "./download.js";
import type { ArtifactSettings } from "./settings.js";
import type { Source } from "./source.js";

const KEYS_MAX = 10_000;

/**
 * Downloads an object or a whole folder from S3 or a compatible store, and returns which of the two it was. Credentials
 * come from the artifact's options, or from the environment variables that the node passes to artifacts. Without any,
 * the requests are not signed.
 */
export async function fetchFromS3(
  source: Source,
  target: string,
  settings: ArtifactSettings,
  options: Download,
): Promise<"file" | "directory"> {
  const { aws_profile: profile, version } = source.options;
  if (profile)
    throw new Error("aws_profile names a file of the node: give aws_access_key_id and aws_access_key_secret");
  const url = new URL(source.address);
  if (version) url.searchParams.set("versionId", version);
  const sign = (wanted: URL): Download => ({
    ...options,
    headers: { ...options.headers, ...signature(wanted, source, settings) },
  });
  return await fetchObjects({ url, location: bucketAndPrefix(url), target, sign });
}

interface ObjectRequest {
  readonly url: URL;
  readonly location: { readonly bucket: string; readonly prefix: string };
  readonly target: string;
  /** Returns the download options that authenticate a request to this URL. */
  readonly sign: (url: URL) => Download;
}

/** Downloads the object with this name or, if there is none, all objects in the folder with this name. */
async function fetchObjects({ url, location, target, sign }: ObjectRequest): Promise<"file" | "directory"> {
  try {
    await download(url, target, sign(url));
    return "file";
  } catch (error) {
    if (!(error instanceof DownloadStatusError) || error.status !== 404) throw error;
    const keys = await listKeys(location, sign).catch((refusal: unknown) => {
      // The credentials may allow reading but not listing. The error for the object is then the more useful one.
      if (refusal instanceof DownloadStatusError) return [];
      throw refusal;
    });
    if (keys.length === 0) throw error;
    await mkdir(target);
    for (const key of keys.filter((name) => !name.endsWith("/"))) {
      const file = joinInside(target, key.slice(location.prefix.length));
      await mkdir(path.dirname(file), { recursive: true });
      const object = new URL(
        `${location.bucket.replace(/\/$/, "")}/${key.split("/").map(encodeURIComponent).join("/")}`,
      );
      await download(object, file, sign(object));
    }
    return "directory";
  }
}

async function listKeys({ bucket, prefix }: ObjectRequest["location"], sign: ObjectRequest["sign"]): Promise<string[]> {
  const keys: string[] = [];
  const getPage = (query: string): Promise<string> => {
    if (keys.length >= KEYS_MAX) throw new Error(`the folder has more than ${KEYS_MAX} objects`);
    const list = new URL(`?${query}`, bucket);
    return downloadText(list, sign(list));
  };
  for await (const page of listObjects(prefix, getPage)) for (const { key } of page) keys.push(key);
  return keys;
}

/** Splits a URL into bucket and prefix. The bucket is in the host name (AWS only) or is the first path segment. */
function bucketAndPrefix(url: URL): { bucket: string; prefix: string } {
  const [, first = "", ...rest] = url.pathname.split("/");
  const isInHost = url.hostname.endsWith(".amazonaws.com") && !/^s3[.-]/.test(url.hostname);
  const key = decodeURIComponent((isInHost ? [first, ...rest] : rest).join("/"));
  return { bucket: isInHost ? `${url.origin}/` : `${url.origin}/${first}`, prefix: `${key.replace(/\/$/, "")}/` };
}

function signature(url: URL, { options }: Source, { environment }: ArtifactSettings): Record<string, string> {
  const accessKeyId = options["aws_access_key_id"] ?? environment["AWS_ACCESS_KEY_ID"];
  const secretAccessKey = options["aws_access_key_secret"] ?? environment["AWS_SECRET_ACCESS_KEY"];
  if (!accessKeyId || !secretAccessKey) return {};
  const sessionToken = options["aws_access_token"] ?? environment["AWS_SESSION_TOKEN"];
  const region =
    options["region"] ?? /\bs3[.-]([a-z]+-[a-z-]+-\d)\./.exec(url.hostname)?.[1] ?? environment["AWS_REGION"];
  const request = {
    host: url.host,
    path: url.pathname + url.search,
    service: "s3",
    region: region || "us-east-1",
    method: "GET",
    headers: {},
  };
  const credentials = { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
  return aws4.sign(request, credentials).headers as Record<string, string>;
}

const GOOGLE_STORAGE = "https://storage.googleapis.com";

/**
 * Downloads an object or a folder from Google Cloud Storage, and returns which of the two it was. The address is
 * `https://www.googleapis.com/storage/v1/BUCKET/OBJECT`, optionally with `#GENERATION`.
 */
export async function fetchFromGcs(
  source: Source,
  target: string,
  settings: ArtifactSettings,
  options: Download,
): Promise<"file" | "directory"> {
  const named = new URL(source.address);
  const [, bucket, object = ""] = /^\/storage\/v1\/([^/]+)\/(.+)$/.exec(named.pathname) ?? [];
  if (bucket === undefined)
    throw new Error("a GCS source must have the form www.googleapis.com/storage/v1/BUCKET/OBJECT");
  const token = await googleToken(settings);
  const headers = { ...options.headers, ...(token !== undefined && { Authorization: `Bearer ${token}` }) };
  const origin = named.hostname === "www.googleapis.com" ? GOOGLE_STORAGE : named.origin;
  const url = new URL(`${origin}/${bucket}/${object}`);
  if (named.hash !== "") url.searchParams.set("generation", named.hash.slice(1));
  const location = { bucket: `${origin}/${bucket}`, prefix: `${decodeURIComponent(object).replace(/\/$/, "")}/` };
  return await fetchObjects({ url, location, target, sign: () => ({ ...options, headers }) });
}

/**
 * A service account signs its own JWT (developers.google.com/identity/protocols/oauth2/service-account, "without
 * OAuth").
 */
async function googleToken({ environment }: ArtifactSettings): Promise<string | undefined> {
  const file = environment["GOOGLE_APPLICATION_CREDENTIALS"];
  if (!file) return environment["GOOGLE_OAUTH_ACCESS_TOKEN"] || undefined;
  const account = readJson(await readFile(file), file) as {
    client_email: string;
    private_key: string;
    private_key_id: string;
  };
  const issued = Math.floor(Date.now() / 1000);
  const { client_email: iss } = account;
  const parts = [
    { alg: "RS256", typ: "JWT", kid: account.private_key_id },
    { iss, sub: iss, aud: `${GOOGLE_STORAGE}/`, iat: issued, exp: issued + 3600 },
  ];
  const text = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${sign("sha256", Buffer.from(text), createPrivateKey(account.private_key)).toString("base64url")}`;
}
