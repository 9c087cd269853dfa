import { type ChildProcess, execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

import { unmountAllIn } from "../leaks.mjs";
import { steppe } from "../processes/processes.js";
import { missingPrograms, missingRoot } from "../prerequisite.js";
import { PATIENCE_MS, until, witnesses } from "../until.js";

export const missingForSite =
  missingRoot ?? missingPrograms("dockerd", "docker", "caddy", "pebble", "pebble-challtestsrv", "curl", "iptables");

export const ADDRESS = "192.0.2.10";
export const ADDRESS_IPV6 = "2001:db8::10";
export const DIRECTORY = "https://127.0.0.1:14000/dir";
export const beside = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export interface Call {
  readonly error?: string;
  readonly serial?: string;
  readonly release?: string;
  readonly allocation?: string;
}

/** One machine in a network namespace without a way out: an agent with ACLs, Docker, pebble and pebble's DNS. */
export class Site {
  readonly directory = mkdtempSync(join(tmpdir(), "steppe-https-"));
  readonly #namespace = `steppe-https-${process.pid}`;
  readonly #processes = new Map<string, ChildProcess>();
  readonly #witness = (): string => ["agent", "pebble"].map((name) => this.log(name).slice(-3000)).join("\n---\n");
  token = "";

  file(name: string, content?: string): string {
    if (content !== undefined) writeFileSync(join(this.directory, name), content);
    return join(this.directory, name);
  }

  log(name: string): string {
    return readFileSync(this.file(`${name}.log`), "utf8");
  }

  /** Runs a program in the namespace. */
  run(...command: string[]): Promise<{ code: number; text: string }> {
    const env = { ...this.#environment, NOMAD_TOKEN: this.token };
    return new Promise((resolve) =>
      execFile(
        "nsenter",
        this.#inside(command),
        { env, maxBuffer: 1e8, timeout: PATIENCE_MS },
        (error, stdout, stderr) => resolve({ code: error ? Number(error.code ?? -1) : 0, text: stdout + stderr }),
      ),
    );
  }

  async must(...command: string[]): Promise<string> {
    const { code, text } = await this.run(...command);
    if (code !== 0) throw new Error(`${command.join(" ")} has exited with ${code}: ${text}`);
    return text;
  }

  steppe(...args: string[]): Promise<{ code: number; text: string }> {
    return this.run(process.execPath, steppe, ...args);
  }

  async api<T>(path: string): Promise<T> {
    const { code, text } = await this.run(
      "curl",
      "-fsS",
      "-H",
      `X-Nomad-Token: ${this.token}`,
      `127.0.0.1:4646${path}`,
    );
    return (code === 0 ? JSON.parse(text) : undefined) as T;
  }

  /** Calls the ingress as a browser would, trusting only the authority's root. The text ends in the status. */
  async curl(url: string, ...options: string[]): Promise<string> {
    const common = ["-sS", "-w", "%{http_code}", "--cacert", this.file("root.pem")];
    return (await this.run("curl", ...common, ...options, "--connect-to", `::${ADDRESS}:`, url)).text;
  }

  async start(): Promise<void> {
    execFileSync("ip", ["netns", "add", this.#namespace]);
    const network = [
      "link set lo up",
      "link add eth0 type veth peer name other",
      `address add ${ADDRESS}/24 dev eth0`,
      `address add ${ADDRESS_IPV6}/64 dev eth0 nodad`,
      "link set eth0 up",
      "link set other up",
      "route add default dev eth0",
    ];
    execFileSync("ip", ["-n", this.#namespace, "-batch", "-"], { input: network.join("\n") });
    const places = ["data-root", "exec-root", "pidfile"].map((name) => `--${name}=${this.file(name)}`);
    this.#spawn("dockerd", "dockerd", `--host=${this.#docker}`, ...places, "--bridge=none", "--iptables=false");
    const off = ["http01", "https01", "tlsalpn01", "defaultIPv6"].map((name) => `-${name}=`);
    this.#spawn("dns", "pebble-challtestsrv", ...off, `-defaultIPv4=${ADDRESS}`);
    const subject = ["-subj", "/CN=pebble", "-addext", "subjectAltName=IP:127.0.0.1"];
    const files = ["-keyout", this.file("pebble.key"), "-out", this.file("pebble.pem")];
    await this.must("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", ...subject, ...files);
    await this.startAuthority(3600);
    await until(async () => (await this.run("docker", "version")).code === 0, "Docker");
    mkdirSync(this.file("image/bin"), { recursive: true });
    // conda-forge's build needs no library, but the loader.
    const image = `cp -L "$(command -v caddy)" "$0/bin" && cp -L --parents /lib*/ld-linux* "$0"
      tar -C "$0" -c . | docker import -c "ENV PATH=/bin" - caddy:2.11.2`;
    await this.must("sh", "-c", image, this.file("image"));
    await this.startAgent();
    const bootstrap = await until(async () => {
      const { code, text } = await this.steppe("acl", "bootstrap", "-json");
      return code === 0 && text;
    });
    this.token = JSON.parse(bootstrap).SecretID;
    await until(async () => (await this.api<{ Status: string }[]>("/v1/nodes"))?.[0]?.Status === "ready", "the node");
  }

  async startAgent(): Promise<void> {
    this.spawnAgent(steppe);
    witnesses.add(this.#witness);
    await until(() => this.api<string>("/v1/status/leader"), "a leader");
  }

  spawnAgent(program: string, ...variables: string[]): void {
    const configuration = `data_dir = "${this.file("agent")}"
      acl { enabled = true }
      server {
        enabled          = true
        bootstrap_expect = 1
      }
      client { enabled = true }
      plugin "raw_exec" {
        config { enabled = true }
      }
      plugin "docker" {
        config { endpoint = "${this.#docker}" }
      }`;
    const file = this.file("agent.hcl", configuration);
    this.#spawn("agent", "env", ...variables, process.execPath, program, "agent", `-config=${file}`);
  }

  /** A new pebble has forgotten all accounts and orders, and has a new root. It rejects a third of the nonces. */
  async startAuthority(lifetimeSeconds: number): Promise<void> {
    await this.kill("pebble", "SIGKILL");
    const pebble = {
      listenAddress: "127.0.0.1:14000",
      managementListenAddress: "127.0.0.1:15000",
      certificate: this.file("pebble.pem"),
      privateKey: this.file("pebble.key"),
      httpPort: 80,
      tlsPort: 443,
      certificateValidityPeriod: lifetimeSeconds,
    };
    const file = this.file("pebble.json", JSON.stringify({ pebble }));
    const settings = ["PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=30"];
    this.#spawn("pebble", "env", ...settings, "pebble", "-strict", "-config", file, "-dnsserver", "127.0.0.1:8053");
    const fetchRoot = ["curl", "-fsk", "-o", this.file("root.pem"), "https://127.0.0.1:15000/roots/0"];
    await until(async () => (await this.run(...fetchRoot)).code === 0, "pebble");
  }

  /** Runs `work` under steady calls, and returns them all. */
  async whileCalling(
    domain: string,
    work: (calls: readonly Call[]) => Promise<unknown>,
    kind = "",
    address = ADDRESS,
  ): Promise<Call[]> {
    const command = this.#inside([process.execPath, beside("caller.mjs"), address, domain, kind]);
    const caller = spawn("nsenter", command, { stdio: ["pipe", "pipe", "inherit"] });
    const [calls, closed] = [[] as Call[], once(caller, "close")];
    createInterface({ input: caller.stdout }).on("line", (line) => calls.push(JSON.parse(line)));
    try {
      await until(() => calls.length > 0, "the first call");
      await work(calls);
      const count = calls.length;
      await until(() => calls.length > count + 5, "further calls");
    } finally {
      caller.stdin.end();
      await closed;
    }
    return calls;
  }

  async kill(name: string, signal: NodeJS.Signals): Promise<void> {
    const child = this.#processes.get(name);
    if (child && this.isRunning(name) && child.kill(signal)) await once(child, "exit");
  }

  isRunning(name: string): boolean {
    const child = this.#processes.get(name);
    return child?.exitCode === null && child.signalCode === null;
  }

  async stop(): Promise<void> {
    witnesses.delete(this.#witness);
    for (const name of [...this.#processes.keys()].reverse()) await this.kill(name, "SIGTERM");
    // Tasks outlive their agent.
    const pids = execFileSync("ip", ["netns", "pids", this.#namespace], { encoding: "utf8" }).split("\n");
    for (const pid of pids.filter(Boolean)) await this.run("kill", "-9", pid);
    execFileSync("ip", ["netns", "delete", this.#namespace]);
    unmountAllIn(this.directory);
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  get #docker(): string {
    return `unix://${this.file("docker.sock")}`;
  }

  get #environment(): NodeJS.ProcessEnv {
    return { PATH: process.env["PATH"], HOME: this.directory, DOCKER_HOST: this.#docker };
  }

  #inside(command: readonly string[]): string[] {
    return [`--net=/run/netns/${this.#namespace}`, ...command];
  }

  #spawn(name: string, ...command: string[]): void {
    const log = openSync(this.file(`${name}.log`), "a");
    const child = spawn("nsenter", this.#inside(command), { stdio: ["ignore", log, log], env: this.#environment });
    this.#processes.set(name, child);
    closeSync(log);
  }
}
