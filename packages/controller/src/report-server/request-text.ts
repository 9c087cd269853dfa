import { STATUS_CODES, validateHeaderValue } from "node:http";

import { type ApiRequest, type ApiResponse, EMPTY_QUERY, type Query } from "@steppe/pipeline";
import { makeRecord } from "@steppe/structs";

const HEAD_END = "\r\n\r\n";
const REQUEST_LINE = /^(POST|PUT) (\/[!-~]*) HTTP\/1\.1$/;
const HEADER = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):[ \t]*([\x21-\x7e](?:[\x20-\x7e\t]*[\x21-\x7e])?)?$/;
const LENGTH = /^\d{1,8}$/;
const BARE_LINE_FEED = /(^|[^\r])\n/;
/** Well below Node's `--max-http-header-size`, so that Node decides whether a header is too long. */
const HEAD_BYTES_MAX = 8 * 1024;

/**
 * Headers that need Node's server. The first ones change how the connection is read. The last two are for the
 * cross-origin check.
 */
const NOT_PLAIN = [
  "transfer-encoding",
  "expect",
  "upgrade",
  "connection",
  "proxy-connection",
  "trailer",
  "__proto__",
  "origin",
  "sec-fetch-site",
];

/** A request that has been received completely, with its body. */
export class PlainRequest implements ApiRequest {
  readonly query: Query = EMPTY_QUERY;
  readonly forwarded = false;
  readonly signal = undefined;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(
    readonly method: string,
    readonly path: string,
    headers: Readonly<Record<string, string>>,
    readonly body: Buffer,
    readonly remoteAddress: string,
  ) {
    this.#headers = headers;
  }

  header(name: string): string | undefined {
    return this.#headers[name];
  }

  headers(): Readonly<Record<string, string>> {
    return this.#headers;
  }

  readBody(): Promise<Buffer> {
    return Promise.resolve(this.body);
  }
}

/**
 * Parses a plain request: exactly one request, without a query, with a Content-Length, and with each header once. Node
 * would parse it in the same way. Returns "incomplete" if more bytes could make it plain, and undefined for anything
 * else, valid or not, which is left to Node's parser.
 */
export function parsePlainRequest(bytes: Buffer, remoteAddress: string): PlainRequest | "incomplete" | undefined {
  const end = bytes.indexOf(HEAD_END);
  if (end < 0)
    return bytes.length > HEAD_BYTES_MAX || BARE_LINE_FEED.test(bytes.toString("latin1")) ? undefined : "incomplete";
  if (end > HEAD_BYTES_MAX) return undefined;
  const [first = "", ...lines] = bytes.toString("latin1", 0, end).split("\r\n");
  const [, method, path] = REQUEST_LINE.exec(first) ?? [];
  if (method === undefined || path === undefined || path.includes("?")) return undefined;
  const headers = makeRecord<string>();
  for (const line of lines) {
    const [, name, value = ""] = HEADER.exec(line) ?? [];
    if (name === undefined) return undefined;
    const key = name.toLowerCase();
    if (headers[key] !== undefined) return undefined;
    headers[key] = value;
  }
  if (headers["connection"]?.toLowerCase() === "keep-alive") delete headers["connection"];
  const length = headers["content-length"];
  if (headers["host"] === undefined || length === undefined || !LENGTH.test(length)) return undefined;
  if (NOT_PLAIN.some((name) => headers[name] !== undefined)) return undefined;
  const body = bytes.subarray(end + HEAD_END.length);
  if (body.length < Number(length)) return "incomplete";
  return body.length === Number(length) ? new PlainRequest(method, path, headers, body, remoteAddress) : undefined;
}

/**
 * Formats the status line and the headers of a response.
 * @throws `ERR_INVALID_CHAR`, as Node does, to prevent header injection
 */
export function responseHead({ status, headers }: ApiResponse, extra: string): string {
  let text = `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`;
  for (const name in headers) {
    const value = headers[name] ?? "";
    validateHeaderValue(name, value);
    text += `${name}: ${value}\r\n`;
  }
  return `${text}${extra}\r\n`;
}
