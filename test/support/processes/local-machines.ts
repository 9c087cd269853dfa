import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { killProcessesOf, unmountSecretsIn } from "../leaks.mjs";
import { freePorts } from "../ports.js";
import { NotYet, statusError, until, witnesses } from "../until.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
/** A stalled disk of the host can cause an election at any time. All commands of these tests can be repeated. */
const ELECTION = /No cluster leader|may or may not/;

/** Directories and ports on loopback that stand for a machine without systemd. */
export class LocalMachine {
  readonly home = mkdtempSync(join(tmpdir(), "steppe-machine-"));
  readonly configDir = join(this.home, "etc");
  readonly dataDir = join(this.home, "data");
  log = "";
  #agent;
  readonly #lastWords = () => `--- ${this.name}\n${this.log.slice(-3000)}`;

  private constructor(
    readonly name: string,
    readonly port: number,
  ) {
    witnesses.add(this.#lastWords);
    mkdirSync(this.configDir);
    const settings = {
      bind_addr: "127.0.0.1",
      ports: { http: port, rpc: port + 1, serf: port + 2 },
      consul_api: { address: "127.0.0.1", port: port + 3, dns: { enabled: false } },
      // A busy host must not cause an election, or make a node look dead.
      server: { heartbeat_grace: "5m", min_heartbeat_ttl: "3s", raft_multiplier: 4, leader_wait: "30s" },
      autopilot: { server_stabilization_time: "0s", last_contact_threshold: "10s" },
      plugin: { raw_exec: { config: { enabled: true } } },
    };
    writeFileSync(join(this.configDir, "test.json"), JSON.stringify(settings));
  }

  static async create(name: string, port?: number): Promise<LocalMachine> {
    return new LocalMachine(name, port ?? (await freePorts(4)));
  }

  get flags(): string {
    return `-name=${this.name} -advertise=127.0.0.1 -config-dir=${this.configDir} -data-dir=${this.dataDir}`;
  }

  /** Runs `steppe` as this machine's user, and resolves with its output. The error of a failure has the output too. */
  async run(line: string, variables = {}): Promise<string> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#runOnce(line, variables);
      } catch (error) {
        if (attempt === 3 || !ELECTION.test(error.message)) throw error;
      }
    }
  }

  #runOnce(line: string, variables): Promise<string> {
    const options = { cwd: this.home, env: { PATH: process.env.PATH, HOME: this.home, ...variables } };
    return new Promise((resolve, reject) =>
      execFile(process.execPath, [STEPPE, ...line.split(" ")], options, (error, out, err) =>
        error ? reject(new Error(`${this.name}: ${error.signal ?? ""}${out}${err}`)) : resolve(out.trim()),
      ),
    );
  }

  /** Runs `cluster init` or `cluster join`, starts the agent as that asks, and runs the command again. */
  async setUp(command: string): Promise<string> {
    await this.run(`cluster ${command} ${this.flags}`);
    this.start();
    await until(() => this.log.includes("listens on"), `${this.name} to listen`);
    return this.run(`cluster ${command} ${this.flags}`);
  }

  start(): void {
    this.log = "";
    this.#agent = spawn(process.execPath, [STEPPE, "agent", `-config=${this.configDir}`]);
    for (const stream of [this.#agent.stdout, this.#agent.stderr]) stream.on("data", (bytes) => (this.log += bytes));
  }

  get exitCode(): number | null {
    return this.#agent.exitCode;
  }

  async kill(): Promise<void> {
    if (this.#agent?.kill("SIGKILL")) await once(this.#agent, "exit");
  }

  file(name: string): string {
    return readFileSync(join(this.dataDir, "tls", name), "utf8");
  }

  get certificate() {
    return JSON.parse(this.file("certificate.json"));
  }

  /** A request on a new connection. The options are those of `https.request`. */
  async send(path: string, { body = undefined, ...options } = {}): Promise<{ status: number; text: string }> {
    const outgoing = request({
      host: "127.0.0.1",
      port: this.port,
      path,
      ca: this.file("ca.pem"),
      agent: false,
      ...options,
    });
    const [response] = await once(outgoing.end(JSON.stringify(body)), "response").catch((error) => {
      throw new NotYet(String(error), { cause: error });
    });
    return { status: response.statusCode, text: await text(response) };
  }

  /** A request with the token of this server's root. */
  async json(path: string, method = "GET", body?: unknown) {
    const response = await this.send(path, { method, body, headers: { "x-nomad-token": this.file("token").trim() } });
    if (response.status !== 200) throw statusError(path, response.status, response.text);
    return JSON.parse(response.text || "null");
  }

  token(role: string): Promise<string> {
    return this.run(`cluster token create -quiet ${role}`);
  }

  async dispose(): Promise<void> {
    await this.kill();
    witnesses.delete(this.#lastWords);
    killProcessesOf(`${this.home}/`);
    unmountSecretsIn(this.home);
    rmSync(this.home, { recursive: true, force: true, maxRetries: 5 });
  }
}
