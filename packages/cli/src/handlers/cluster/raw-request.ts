import { fstatSync } from "node:fs";
import { Readable } from "node:stream";

import { errors } from "../../errors.js";
import { readFile } from "../../file.js";
import { shellQuoted } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { API_PREFIX } from "../../request.js";

/** Sends any request: `operator api PATH`, or `operator api -X PUT PATH < body`. */
export async function rawRequest(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const given = flags.text("X")?.toUpperCase();
  const piped = given === undefined && hasInput() ? readFile("-") : Buffer.alloc(0);
  const method = given ?? (piped.length > 0 ? "POST" : "GET");
  const hasBody = piped.length > 0 || (!process.stdin.isTTY && (given === "PUT" || given === "POST"));
  const headers = Object.fromEntries(flags.list("H").map(headerOf));
  const path = invocation.arg(0).replace(/^https?:\/\/[^/]+/, "");
  const query = Object.fromEntries(flags.list("filter").map((value) => ["filter", value]));
  const fullPath = path.startsWith("/") ? path : API_PREFIX + path;
  if (flags.switch("dryrun")) {
    out.line(curl(invocation, method, api.url(fullPath, query), hasBody));
    return 0;
  }
  const response = await api.open(method, fullPath, {
    query,
    headers,
    ...(hasBody && { raw: piped.length > 0 ? Readable.from([piped]) : process.stdin }),
  });
  if (flags.switch("verbose")) {
    invocation.note(`> ${method} ${path}\n< HTTP/1.1 ${response.statusCode}`);
    for (const [name, value] of Object.entries(response.headers)) invocation.note(`< ${name}: ${String(value)}`);
  }
  await out.copy(response);
  return 0;
}

/**
 * Whether stdin is a pipe or a file. A socket does not count: a parent such as ssh may never write to it, and the
 * command would hang without explanation.
 */
function hasInput(): boolean {
  const input = fstatSync(0);
  return input.isFIFO() || input.isFile();
}

function headerOf(text: string): [string, string] {
  const [, name, value] = /^([^:\s]+):\s*(.*)$/.exec(text) ?? [];
  if (name === undefined || value === undefined)
    throw errors.flagValue({ flag: "H", expected: '"NAME: VALUE"', value: text });
  return [name.toLowerCase(), value];
}

/** The request as a curl command. The token appears as `$NOMAD_TOKEN`, because this output gets pasted and saved. */
function curl({ api, flags }: Invocation, method: string, url: string, hasBody: boolean): string {
  const files = [
    ["--cacert", api.settings.values["ca-cert"]],
    ["--cert", api.settings.values["client-cert"]],
    ["--key", api.settings.values["client-key"]],
  ].flatMap(([option = "", path]) => (path === undefined ? [] : [`${option} ${shellQuoted(path)}`]));
  return [
    `curl -X ${method}`,
    ...(api.socketPath === undefined ? [] : [`--unix-socket ${shellQuoted(api.socketPath)}`]),
    ...(api.token === undefined ? [] : ['-H "X-Nomad-Token: $NOMAD_TOKEN"']),
    ...flags.list("H").map((header) => `-H ${shellQuoted(header)}`),
    ...(hasBody ? ["--data-binary @-"] : []),
    ...files,
    shellQuoted(url),
  ].join(" ");
}
