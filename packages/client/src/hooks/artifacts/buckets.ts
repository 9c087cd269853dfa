import { createPrivateKey, sign } from "node:crypto";
import { mkdir, readFile } from "node:fs/promises";
import * as path from "node:path";

import { insideOf } from "@steppe/linux";
import { readJson } from "@steppe/shared/json";
import aws4 from "aws4";

import { type Download, download, downloadText, RefusedDownload } from "./download.js";
import type { ArtifactSettings } from "./settings.js";
import type { Source } from "./source.js";

const KEYS_MAX = 10_000;

/**
 * Fetches an object of S3, or of what speaks as it does, by signed requests. Credentials are options of the artifact, or variables of the agent
 * that the node lends to artifacts; without any the request is not signed. A folder comes whole. Returns what was made.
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
  return await fetchObjects({ url, place: placeOf(url), target, sign });
}

interface Wanted {
  readonly url: URL;
  readonly place: { readonly bucket: string; readonly prefix: string };
  readonly target: string;
  /** How to ask for an address with what proves who asks. */
  readonly sign: (url: URL) => Download;
}

/** The object of that name, or all those in the folder of that name. */
async function fetchObjects({ url, place, target, sign }: Wanted): Promise<"file" | "directory"> {
  try {
    await download(url, target, sign(url));
    return "file";
  } catch (error) {
    if (!(error instanceof RefusedDownload) || error.status !== 404) throw error;
    const keys = await listKeys(place, sign).catch((refusal: unknown) => {
      // Who may read an object need not be let list them: then the answer about the object says what is wrong.
      if (refusal instanceof RefusedDownload) return [];
      throw refusal;
    });
    if (keys.length === 0) throw error;
    await mkdir(target);
    for (const key of keys.filter((name) => !name.endsWith("/"))) {
      const file = insideOf(target, key.slice(place.prefix.length));
      await mkdir(path.dirname(file), { recursive: true });
      const object = new URL(`${place.bucket.replace(/\/$/, "")}/${key.split("/").map(encodeURIComponent).join("/")}`);
      await download(object, file, sign(object));
    }
    return "directory";
  }
}

/** Page by page (docs.aws.amazon.com/AmazonS3/latest/API, "ListObjectsV2"; Google's storage answers the same). */
async function listKeys({ bucket, prefix }: Wanted["place"], sign: Wanted["sign"]): Promise<string[]> {
  const keys: string[] = [];
  let next: string | undefined;
  do {
    const list = new URL(bucket);
    const token = next === undefined ? {} : { "continuation-token": next };
    list.search = new URLSearchParams({ ...token, "list-type": "2", prefix }).toString();
    const page = await downloadText(list, sign(list));
    keys.push(...[...page.matchAll(/<Key>([^<]*)<\/Key>/g)].map(([, key = ""]) => unescaped(key)));
    next = /<NextContinuationToken>([^<]*)</.exec(page)?.[1];
    if (next !== undefined) next = unescaped(next);
  } while (next !== undefined && keys.length < KEYS_MAX);
  if (next !== undefined) throw new Error(`the folder has more than ${KEYS_MAX} objects`);
  return keys;
}

const unescaped = (text: string): string =>
  text
    .replaceAll("&lt;", "<")
    .replaceAll("&gt;", ">")
    .replaceAll("&quot;", '"')
    .replaceAll("&#39;", "'")
    .replaceAll("&amp;", "&");

/** AWS names the bucket in the host, or, as all others do, first in the path. */
function placeOf(url: URL): { bucket: string; prefix: string } {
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
 * Fetches an object or a folder of Google's storage: `https://www.googleapis.com/storage/v1/BUCKET/OBJECT`, with `#GENERATION` for one of its
 * versions. Returns what was made.
 */
export async function fetchFromGcs(
  source: Source,
  target: string,
  settings: ArtifactSettings,
  options: Download,
): Promise<"file" | "directory"> {
  const named = new URL(source.address);
  const [, bucket, object = ""] = /^\/storage\/v1\/([^/]+)\/(.+)$/.exec(named.pathname) ?? [];
  if (bucket === undefined) throw new Error("an object of GCS is www.googleapis.com/storage/v1/BUCKET/OBJECT");
  const token = await googleToken(settings);
  const headers = { ...options.headers, ...(token !== undefined && { Authorization: `Bearer ${token}` }) };
  const origin = named.hostname === "www.googleapis.com" ? GOOGLE_STORAGE : named.origin;
  const url = new URL(`${origin}/${bucket}/${object}`);
  if (named.hash !== "") url.searchParams.set("generation", named.hash.slice(1));
  const place = { bucket: `${origin}/${bucket}`, prefix: `${decodeURIComponent(object).replace(/\/$/, "")}/` };
  return await fetchObjects({ url, place, target, sign: () => ({ ...options, headers }) });
}

/** A service account signs its own token (developers.google.com/identity/protocols/oauth2/service-account, "without OAuth"). */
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
