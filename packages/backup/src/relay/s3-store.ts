// A repository in a bucket of S3. It must find the same objects as the servers' own restic does.
import { posix } from "node:path";
import { Readable } from "node:stream";

import { type LimitedResponse, listObjects, xmlText } from "@steppe/api";
import { bodyText } from "@steppe/pipeline";
import aws4 from "aws4";

import { isExpected, LIST_TYPE, type Place, sendToStore, type Store, type StoreRequest } from "./store.js";

const XML_BYTES_MAX = 4 * 1024 * 1024;
const DEFAULT_REGION = "us-east-1";
const AMAZON_HOST = /^s3([.-](dualstack\.)?[a-z]+-[a-z-]+-\d+)?\.amazonaws\.com$/;

/** What this process has learned about each bucket that an operator has set up, by its URL. */
const regions = new Map<string, string>();
const needsChecksum = new Set<string>();

export class S3Store implements Store {
  readonly #origin: string;
  readonly #bucket: string;
  readonly #prefix: string;

  constructor(
    private readonly place: Place,
    private readonly signal: AbortSignal | undefined,
  ) {
    const [, scheme, host = "", bucket = "", path = ""] =
      /^s3:(https?:\/\/)?([^/]+)\/([^/]+)\/(.*)$/.exec(place.Location) ?? [];
    this.#origin = `${scheme ?? "https://"}${host}`;
    this.#bucket = bucket;
    this.#prefix = posix.normalize(scheme ? decodeURIComponent(path) : path);
  }

  get #id(): string {
    return `${this.#origin}/${this.#bucket}`;
  }

  send(file: string, request: StoreRequest): Promise<LimitedResponse> {
    const key = `${this.#prefix}/${file.replace(/^data\/(..)/, "data/$1/$1")}`;
    const headers = { ...request.headers };
    if (request.method === "PUT") {
      const hash = posix.basename(file);
      headers["X-Amz-Content-Sha256"] = hash;
      if (needsChecksum.has(this.#id)) headers["X-Amz-Checksum-Sha256"] = Buffer.from(hash, "hex").toString("base64");
    }
    return this.#request(key.split("/").map(encodeURIComponent).join("/"), { ...request, headers });
  }

  async list(type: string): ReturnType<Store["list"]> {
    const prefix = `${this.#prefix}/${type}/`;
    const pages = listObjects(prefix, async (query) => {
      const page = await bodyText(await this.#request(`?${query}`, { method: "GET" }), XML_BYTES_MAX);
      if (!page.includes("<ListBucketResult")) throw new Error("the bucket cannot be listed");
      return page;
    });
    // Only a failure of the first page can still become the response's status.
    const first = await pages.next();
    async function* json(): AsyncGenerator<string> {
      let count = 0;
      yield "[";
      for (let page = first; !page.done; page = await pages.next()) {
        const files = page.value.map(({ key, size }) => ({ name: posix.basename(key), size }));
        yield files.map((file) => `${count++ > 0 ? "," : ""}${JSON.stringify(file)}`).join("");
      }
      yield "]";
    }
    return { stream: Readable.from(json(), { highWaterMark: 1 }), contentType: LIST_TYPE };
  }

  async #request(path: string, request: StoreRequest): Promise<LimitedResponse> {
    const region = this.place.Environment["AWS_DEFAULT_REGION"] || regions.get(this.#id) || (await this.#findRegion());
    const response = await this.#sendSigned(path, region, request);
    if (isExpected(response.status, request)) return response;
    regions.delete(this.#id);
    const xml = await bodyText(response, XML_BYTES_MAX);
    // A bucket with Object Lock demands a checksum, and some providers refuse one. restic repeats the upload.
    if (response.status === 400 && /content-md5/i.test(xml)) needsChecksum.add(this.#id);
    // The rest of the response can name the access key.
    throw new Error(`status ${response.status} ${xmlText(xml, "Code") ?? ""}`.trim());
  }

  /** "GetBucketLocation". Credentials that lack the permission for it usually get the region with the refusal. */
  async #findRegion(): Promise<string> {
    const assumed = /\bs3[.-](?:dualstack\.)?([a-z]+-[a-z-]+-\d+)\./.exec(this.#origin)?.[1] ?? DEFAULT_REGION;
    const response = await this.#sendSigned("?location=", assumed, { method: "GET" });
    const xml = await bodyText(response, XML_BYTES_MAX);
    const named =
      xmlText(xml, "LocationConstraint") || xmlText(xml, "Region") || response.headers["x-amz-bucket-region"];
    const region = typeof named === "string" && /^[\w-]+$/.test(named) ? named.replace(/^EU$/, "eu-west-1") : assumed;
    regions.set(this.#id, region);
    return region;
  }

  #sendSigned(path: string, region: string, request: StoreRequest): Promise<LimitedResponse> {
    const url = new URL(`${bucketUrl(this.#origin, this.#bucket, region)}/${path}`);
    const {
      AWS_ACCESS_KEY_ID: accessKeyId = "",
      AWS_SECRET_ACCESS_KEY: secretAccessKey = "",
      AWS_SESSION_TOKEN: sessionToken,
    } = this.place.Environment;
    const target = { host: url.host, path: url.pathname + url.search, service: "s3", region };
    const { headers } = aws4.sign(
      { ...target, method: request.method, headers: { ...request.headers } },
      { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) },
    );
    return sendToStore(url, { ...request, headers: headers as Record<string, string>, signal: this.signal });
  }
}

/** Amazon serves a bucket only in its region, and Alibaba only under its own host name. */
function bucketUrl(origin: string, bucket: string, region: string): string {
  const { protocol, host } = new URL(origin);
  if (AMAZON_HOST.test(host)) return `${protocol}//s3.dualstack.${region}.amazonaws.com/${bucket}`;
  return host.endsWith(".aliyuncs.com") ? `${protocol}//${bucket}.${host}` : `${origin}/${bucket}`;
}
