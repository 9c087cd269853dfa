import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { gunzipSync } from "node:zlib";

import { Engine } from "../../../packages/drivers/src/engine/engine.js";
import { unmountAllIn } from "../leaks.mjs";
import { until } from "../until.js";

/** Where Debian has a BusyBox that needs no libraries. */
const BUSYBOX = ["/usr/bin/busybox", "/bin/busybox"].find((file) => existsSync(file));

/** Why containers of engines that a test starts itself cannot be had here; empty where they can. */
export const missingForEngines =
  process.getuid?.() !== 0
    ? "needs root"
    : ["dockerd", "podman"].every(isInstalled) && BUSYBOX
      ? ""
      : "needs dockerd, podman and busybox";

function isInstalled(program: string): boolean {
  return ["/usr/bin", "/usr/sbin"].some((directory) => existsSync(join(directory, program)));
}

/** podman's own limits may be above the machine's, and crun takes no mixed control groups. */
const PODMAN_SETTINGS = `
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
`;

/** Stands in for NVIDIA's runtime, which is runc with a hook. */
const NVIDIA_RUNTIME = "--add-runtime=nvidia=runc";

const BODY_PARTS = 100;

interface RegistryFaults {
  /** The requests that get no response. */
  readonly hangsAt?: RegExp;
  /** Before each response. */
  readonly delayMs?: number;
  /** How long the download of a layer takes. */
  readonly layerMs?: number;
}

/** Container engines and a private registry, on sockets and files of their own. */
export class Engines {
  readonly credentials = { username: "anna", password: "se:cret" };
  readonly #directory = mkdtempSync(join(tmpdir(), "steppe-engines-"));
  readonly #processes: ChildProcess[] = [];
  #registry: Server | undefined;
  #image = "";
  #published: { manifest: Buffer; blobs: ReadonlyMap<string, Buffer> } | undefined;
  registryFaults: RegistryFaults = {};

  /** The image's name, with the registry's address. It holds BusyBox. */
  get image(): string {
    return this.#image;
  }

  endpoint(name: "docker" | "podman"): string {
    return `unix://${this.#directory}/${name}.sock`;
  }

  /** `bridge`: an existing interface for Docker's default network. Without it containers have none. */
  async start({ bridge = "none" } = {}): Promise<void> {
    const port = await this.#startRegistry();
    this.#image = `127.0.0.1:${port}/team/app:1`;
    const registries = join(this.#directory, "registries.conf");
    writeFileSync(join(this.#directory, "containers.conf"), PODMAN_SETTINGS);
    writeFileSync(registries, `[[registry]]\nlocation = "127.0.0.1:${port}"\ninsecure = true\n`);
    this.#run("podman", ["system", "service", "--time=0", this.endpoint("podman")], registries);
    const places = { "--data-root": "root", "--exec-root": "exec", "--pidfile": "pid" };
    const own = Object.entries(places).map(([option, name]) => `${option}=${join(this.#directory, name)}`);
    const network = [`--bridge=${bridge}`, "--iptables=false", "--ip-forward=false"];
    this.#run("dockerd", [`--host=${this.endpoint("docker")}`, ...own, ...network, NVIDIA_RUNTIME], registries);
    for (const name of ["docker", "podman"] as const)
      await until(() => new Engine(this.endpoint(name)).version(), `an answer of ${name}`);
  }

  /** Gives every tag a new image, with a new layer that has this text in `/version`. */
  publish(version: string): void {
    this.#published = this.#makeImage(version);
  }

  /** Makes Docker hang, or continue. Its containers are not affected. */
  signalDocker(signal: "SIGSTOP" | "SIGCONT"): void {
    this.#processes.find(({ spawnfile }) => spawnfile === "dockerd")?.kill(signal);
  }

  async stop(): Promise<void> {
    const image = encodeURIComponent(this.#image);
    await new Engine(this.endpoint("podman"))
      .json({ method: "DELETE", path: `/images/${image}?force=1` })
      .catch(() => undefined);
    for (const child of this.#processes) {
      const gone = child.exitCode === null ? once(child, "exit") : undefined;
      child.kill("SIGTERM");
      await gone;
    }
    this.#registry?.closeAllConnections();
    this.#registry?.close();
    // dockerd leaves the network namespace of its containers mounted.
    unmountAllIn(this.#directory);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  #run(program: string, args: readonly string[], registries: string): void {
    const env = {
      ...process.env,
      CONTAINERS_REGISTRIES_CONF: registries,
      CONTAINERS_CONF: join(this.#directory, "containers.conf"),
    };
    this.#processes.push(spawn(program, [...args], { stdio: "ignore", env }));
  }

  /** Answers pulls of one image as the distribution specification has it (opencontainers/distribution-spec 1.1), to who proves himself. */
  async #startRegistry(): Promise<number> {
    const first = this.#makeImage();
    const { username, password } = this.credentials;
    const expected = `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
    const type = "application/vnd.docker.distribution.manifest.v2+json";
    const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
      const { manifest, blobs } = this.#published ?? first;
      const { hangsAt, delayMs, layerMs } = this.registryFaults;
      if (hangsAt?.test(request.url ?? "")) return;
      if (delayMs) await sleep(delayMs);
      const [, kind = "", reference = ""] = /^\/v2\/team\/app\/(manifests|blobs)\/(.+)$/.exec(request.url ?? "") ?? [];
      const content = kind === "manifests" ? manifest : blobs.get(reference);
      if (request.headers.authorization !== expected)
        return void response.writeHead(401, { "WWW-Authenticate": 'Basic realm="private"' }).end();
      if (request.url === "/v2/") return void response.end("{}");
      if (content === undefined) return void response.writeHead(404).end("{}");
      const headers = { "Content-Length": content.length, "Docker-Content-Digest": digest(content) };
      response.writeHead(200, { ...headers, "Content-Type": kind === "manifests" ? type : "application/octet-stream" });
      if (request.method === "HEAD") return void response.end();
      if (!layerMs || content !== [...blobs.values()].at(-1)) return void response.end(content);
      const partBytes = Math.ceil(content.length / BODY_PARTS);
      for (let at = 0; at < content.length; at += partBytes) {
        await sleep(layerMs / BODY_PARTS);
        response.write(content.subarray(at, at + partBytes));
      }
      response.end();
    };
    this.#registry = createServer((request, response) => void respond(request, response));
    await new Promise<void>((resolve) => this.#registry?.listen(0, "127.0.0.1", resolve));
    return (this.#registry.address() as AddressInfo).port;
  }

  #makeImage(version?: string): { manifest: Buffer; blobs: ReadonlyMap<string, Buffer> } {
    const root = mkdtempSync(join(this.#directory, "image-"));
    chmodSync(root, 0o755);
    for (const name of ["bin", "tmp"]) mkdirSync(join(root, name), { recursive: true });
    const busybox = join(root, "bin/busybox");
    copyFileSync(BUSYBOX ?? "", busybox);
    for (const program of execFileSync(busybox, ["--list"], { encoding: "utf8" }).trim().split("\n"))
      if (program !== "busybox") symlinkSync("busybox", join(root, "bin", program));
    if (version !== undefined) writeFileSync(join(root, "version"), version);
    const layer = execFileSync("tar", ["-C", root, "-cz", "."], { maxBuffer: 64 * 2 ** 20 });
    const rootfs = { type: "layers", diff_ids: [digest(gunzipSync(layer))] };
    const architecture = process.arch === "x64" ? "amd64" : process.arch;
    // Podman's storage is the machine's. With equal IDs, one file's `stop` would remove another file's containers.
    const author = digest(Buffer.from(this.#directory));
    const config = Buffer.from(JSON.stringify({ architecture, os: "linux", author, config: {}, rootfs }));
    const describe = (mediaType: string, content: Buffer) => ({
      ...{ mediaType: `application/vnd.docker.${mediaType}`, size: content.length, digest: digest(content) },
    });
    const manifest = {
      schemaVersion: 2,
      mediaType: "application/vnd.docker.distribution.manifest.v2+json",
      config: describe("container.image.v1+json", config),
      layers: [describe("image.rootfs.diff.tar.gzip", layer)],
    };
    return {
      manifest: Buffer.from(JSON.stringify(manifest)),
      blobs: new Map([config, layer].map((content) => [digest(content), content])),
    };
  }
}

const digest = (content: Buffer): string => `sha256:${createHash("sha256").update(content).digest("hex")}`;
