// One agent with ACLs and default settings, and its Docker, in a network namespace of their own.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { unmountAllIn } from "../leaks.mjs";
import { steppe } from "../processes/processes.js";
import { missingForEngines } from "./engines.js";
import { Network } from "../machines/network.js";
import { missingBridge } from "../peers/mesh/mesh-cluster.js";
import { notYet, until } from "../until.js";

export const missingForDockerMachine = missingForEngines || missingBridge;

/** In the machine's own network. */
export const REGISTRY = "127.0.0.1:5000";

/** The images, each with its lines of a Dockerfile. All hold BusyBox. */
const IMAGES = {
  "pause:1": ['ENTRYPOINT ["sleep", "inf"]'],
  "busybox:1": [],
  "app:1": ["USER 1000", "VOLUME /tmp"],
  // It stands in for the database: a server on the usual port, for the files of the usual directory.
  "postgres:15": [
    "VOLUME /var/lib/postgresql/data",
    'CMD ["httpd", "-f", "-p", "5432", "-h", "/var/lib/postgresql/data"]',
  ],
};

export interface Outcome {
  readonly code: number | null;
  readonly output: string;
}

export class DockerMachine {
  readonly directory = mkdtempSync(join(tmpdir(), "steppe-compose-"));
  /** The management token. */
  token = "";
  /** The command, which is also the agent from its next start. */
  program = steppe;
  #holder: ChildProcess | undefined;
  #engine: ChildProcess | undefined;
  #agent: ChildProcess | undefined;
  #registry: ChildProcess | undefined;
  #fileServer: ChildProcess | undefined;
  #nameServer: ChildProcess | undefined;
  #network: Network | undefined;
  readonly #endpoint = `unix://${this.directory}/docker.sock`;

  /** With `outsideName`, the machine has a name server of its own, at which that name means 127.0.0.1. */
  async start({ outsideName = "" } = {}): Promise<void> {
    chmodSync(this.directory, 0o755);
    this.#holder = spawn("unshare", ["--net", "sh", "-c", "ip link set lo up; echo ready; exec cat"]);
    await once(this.#holder.stdout!, "data");
    this.#network = await Network.create({ ipv4: "10.0.0", hasRouter: true });
    this.#network.plugIn(1, this.#holder.pid!, "eth0");
    if (outsideName !== "") this.#startNameServer(outsideName);
    await this.#startEngine();
    this.#importImages();
    const configuration = {
      name: "one",
      data_dir: join(this.directory, "data"),
      server: { enabled: true, bootstrap_expect: 1, heartbeat_grace: "1h" },
      client: { enabled: true, cpu_total_compute: 10_000 },
      acl: { enabled: true },
      plugin: { docker: { config: { endpoint: this.#endpoint, infra_image: "pause:1" } } },
    };
    writeFileSync(join(this.directory, "agent.json"), JSON.stringify(configuration));
    this.startAgent();
    this.token = await until(
      async () => /"SecretID": "(.*)"/.exec((await this.steppe("acl bootstrap -json")).output)?.[1],
      "a leader",
    );
    await until(async () => (await this.steppe("node status")).output.includes("ready"), "the node");
  }

  startAgent(): void {
    this.#agent = this.#spawn([process.execPath, this.program, "agent", "-config", join(this.directory, "agent.json")]);
  }

  killAgent(): Promise<void> {
    return end(this.#agent, "SIGKILL");
  }

  /** Restarts the agent with further settings of the plugin `docker`. */
  async configureDocker(settings: object): Promise<void> {
    const file = join(this.directory, "agent.json");
    const configuration = JSON.parse(readFileSync(file, "utf8"));
    Object.assign(configuration.plugin.docker.config, settings);
    writeFileSync(file, JSON.stringify(configuration));
    await this.killAgent();
    this.startAgent();
    await until(async () => (await this.steppe("node status")).output.includes("ready"), "the node");
  }

  /** This stops all containers. */
  async restartEngine(): Promise<void> {
    await end(this.#engine, "SIGTERM");
    await this.#startEngine();
  }

  /** It has the images that were pushed before it was stopped. `login` is the `USER:PASSWORD` that it demands. */
  async startRegistry(login = ""): Promise<void> {
    const program = fileURLToPath(new URL("registry.mjs", import.meta.url));
    this.#registry = this.#spawn([process.execPath, program, join(this.directory, "registry"), REGISTRY, login]);
    await until(() => this.shell(`curl -s http://${REGISTRY}/v2/ || true`) === "{}", "the registry");
  }

  stopRegistry(): Promise<void> {
    return end(this.#registry, "SIGKILL");
  }

  /** Serves a directory over HTTP, at an address in the machine's own network. */
  async serveFiles(address: string, directory: string): Promise<void> {
    this.#fileServer = this.#spawn(["busybox", "httpd", "-f", "-p", address, "-h", directory]);
    await until(() => this.shell(`curl -s http://${address}/ || true`) !== "", "the file server");
  }

  /** Builds `NAME:TAG` from BusyBox and these lines of a Dockerfile. Afterwards only the registry has it. */
  push(name: string, ...lines: string[]): void {
    const image = `${REGISTRY}/${name}`;
    const input = ["FROM busybox:1", ...lines].join("\n");
    const before = this.docker("images", "--quiet", image).trim();
    const env = { ...process.env, DOCKER_BUILDKIT: "0" };
    execFileSync("docker", ["--host", this.#endpoint, "build", "--quiet", "--tag", image, "-"], {
      input,
      env,
      stdio: "pipe",
    });
    this.docker("push", image);
    this.docker("rmi", image);
    if (before !== "") this.docker("tag", before, image);
  }

  /** Starts a command in the directory `shop`. `output` grows while it runs. */
  begin(
    words: string,
    env: Record<string, string> = {},
  ): { child: ChildProcess; output: () => string; outcome: Promise<Outcome> } {
    const options = {
      cwd: this.path(),
      env: { PATH: process.env["PATH"], HOME: this.directory, NOMAD_TOKEN: this.token, ...env },
    };
    const child = spawn("nsenter", [...this.#enter, process.execPath, this.program, ...words.split(" ")], options);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += String(chunk)));
    const outcome = once(child, "close").then(([code]) => ({ code: code as number | null, output }));
    return { child, output: () => output, outcome };
  }

  steppe(words: string, env?: Record<string, string>): Promise<Outcome> {
    return this.begin(words, env).outcome;
  }

  /** A path in the project's directory. */
  path(name = ""): string {
    mkdirSync(join(this.directory, "shop"), { recursive: true });
    return join(this.directory, "shop", name);
  }

  docker(...args: string[]): string {
    return execFileSync("docker", ["--host", this.#endpoint, ...args], { encoding: "utf8" });
  }

  /** The IDs of a service's running containers. */
  containers(service: string): string[] {
    return this.docker("ps", "--quiet", `--filter=name=^${service}-`).split("\n").filter(Boolean).sort();
  }

  shell(script: string): string {
    return execFileSync("nsenter", [...this.#enter, "sh", "-c", script], { encoding: "utf8" });
  }

  async stop(): Promise<void> {
    await this.killAgent();
    await this.stopRegistry();
    await end(this.#fileServer, "SIGKILL");
    await end(this.#nameServer, "SIGKILL");
    if (this.#nameServer) execFileSync("umount", ["/etc/resolv.conf"]);
    // Docker refuses to remove a container whose removal the agent has begun.
    if (this.#engine?.exitCode === null) await until(() => this.#removeContainers(), "the containers to go");
    await end(this.#engine, "SIGTERM");
    const allocations = join(this.directory, "data/alloc");
    for (const id of existsSync(allocations) ? readdirSync(allocations) : [])
      if (existsSync(`/run/netns/${id}`)) execFileSync("ip", ["netns", "delete", id]);
    await end(this.#holder, "SIGKILL");
    await this.#network?.destroy();
    unmountAllIn(this.directory);
    rmSync(this.directory, { recursive: true, force: true });
  }

  #removeContainers(): boolean {
    const all = this.docker("ps", "--all", "--quiet").split("\n").filter(Boolean);
    try {
      if (all.length > 0) this.docker("rm", "--force", ...all);
      return true;
    } catch (error) {
      return notYet(error);
    }
  }

  get #enter(): string[] {
    return [`--target=${this.#holder?.pid}`, "--net"];
  }

  async #startEngine(): Promise<void> {
    const places = ["data-root", "exec-root", "pidfile"].map((name) => `--${name}=${join(this.directory, name)}`);
    this.#engine = this.#spawn(["dockerd", `--host=${this.#endpoint}`, ...places, "--bridge=none", "--iptables=false"]);
    await until(() => existsSync(`${this.directory}/docker.sock`), "Docker's socket");
  }

  /** The test file has its own mounts. */
  #startNameServer(name: string): void {
    const flags = `--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --host-record=${name},127.0.0.1`;
    this.#nameServer = this.#spawn(["dnsmasq", ...flags.split(" ")]);
    writeFileSync(join(this.directory, "resolv.conf"), "nameserver 10.0.0.1\n");
    execFileSync("mount", ["--bind", join(this.directory, "resolv.conf"), "/etc/resolv.conf"]);
  }

  #spawn(command: readonly string[]): ChildProcess {
    return spawn("nsenter", [...this.#enter, ...command], { stdio: "ignore", env: process.env });
  }

  #importImages(): void {
    const root = join(this.directory, "image");
    for (const name of ["bin", "app/uploads", "var/lib/postgresql/data"])
      mkdirSync(join(root, name), { recursive: true });
    copyFileSync(["/usr/bin/busybox", "/bin/busybox"].find(existsSync)!, join(root, "bin/busybox"));
    execFileSync("chroot", [root, "/bin/busybox", "--install", "-s", "/bin"]);
    for (const name of ["app/uploads/logo", "var/lib/postgresql/data/index.html"])
      writeFileSync(join(root, name), "of the image\n");
    chownSync(join(root, "app/uploads"), 1000, 1000);
    execFileSync("tar", ["-C", root, "-cf", `${root}.tar`, "."]);
    for (const [name, lines] of Object.entries(IMAGES))
      this.docker("import", ...lines.flatMap((line) => ["--change", line]), `${root}.tar`, name);
  }
}

async function end(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await once(child, "close");
}
