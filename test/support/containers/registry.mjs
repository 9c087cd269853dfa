// registry.mjs DIRECTORY HOST:PORT [USER:PASSWORD]
// As much of opencontainers/distribution-spec 1.1 as a push and a pull need.
import { createHash, randomUUID } from "node:crypto";
import { appendFileSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";

const [directory, address, login] = process.argv.slice(2);
const MANIFEST = "application/vnd.docker.distribution.manifest.v2+json";
const fileOf = (name) => join(directory, encodeURIComponent(name));
const digestOf = (content) => `sha256:${createHash("sha256").update(content).digest("hex")}`;

function respond({ method, url, headers: { authorization } }, body, response) {
  if (login && authorization !== `Basic ${btoa(login)}`)
    return response.writeHead(401, { "WWW-Authenticate": 'Basic realm="test"' }).end("{}");
  const { pathname, searchParams } = new URL(url, `http://${address}`);
  const [, name, kind, reference] = /^\/v2\/(.+)\/(manifests|blobs\/uploads|blobs)\/([^/]*)$/.exec(pathname) ?? [];
  if (name === undefined) return response.end("{}");
  if (kind === "blobs/uploads") {
    const [id, digest] = [reference || randomUUID(), searchParams.get("digest")];
    appendFileSync(fileOf(id), body);
    const headers = { Location: `/v2/${name}/${kind}/${id}`, Range: `0-${Math.max(0, body.length - 1)}` };
    if (digest === null) return response.writeHead(202, { ...headers, "Docker-Upload-UUID": id }).end();
    renameSync(fileOf(id), fileOf(digest));
    return response.writeHead(201, { "Docker-Content-Digest": digest }).end();
  }
  const file = fileOf(reference.startsWith("sha256:") ? reference : `${name}:${reference}`);
  if (method === "PUT") {
    for (const target of [file, fileOf(digestOf(body))]) writeFileSync(target, body);
    return response.writeHead(201, { "Docker-Content-Digest": digestOf(body) }).end();
  }
  if (!existsSync(file)) {
    const errors = [{ code: "MANIFEST_UNKNOWN", message: "manifest unknown" }];
    return response.writeHead(404, { "Content-Type": "application/json" }).end(JSON.stringify({ errors }));
  }
  const content = readFileSync(file);
  const headers = { "Content-Length": content.length, "Docker-Content-Digest": digestOf(content) };
  response.writeHead(200, { ...headers, "Content-Type": kind === "manifests" ? MANIFEST : "application/octet-stream" });
  return response.end(content);
}

mkdirSync(directory, { recursive: true });
const [host, port] = address.split(":");
createServer((request, response) => {
  buffer(request).then(
    (body) => respond(request, body, response),
    () => response.destroy(),
  );
}).listen(Number(port), host);
