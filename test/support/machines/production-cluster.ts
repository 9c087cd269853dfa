import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";

import { buildReleased } from "../processes/released.js";
import { ROOT, sectionOf, typeBlock } from "../manual/blocks.js";
import { makeExt4 } from "../nemesis/disk.js";
import { notYet, statusError, until, witnesses } from "../until.js";
import { Machine } from "./machine.js";
import { Network } from "./network.js";
import { BACKUP_PROGRAMS, debianWithDocker, packageProgram } from "./software.js";

/**
 * The release that stands for the code under test. Any other release is a commit, or the path of a `.deb`. A cluster
 * can also start with the path of a built checkout's `steppe.js`.
 */
export const CHECKOUT = "checkout";
const PROGRAM = "packages/cli/bin/steppe.js";
/** The image that every machine's Docker has. */
export const IMAGE = "busybox:1";
const PAUSE_IMAGE = `registry.k8s.io/pause-${process.arch === "x64" ? "amd64" : process.arch}:3.3`;

/** The manual's machines, with the last part of their addresses. */
const HOSTS = { "server-1": 1, "server-2": 2, "server-3": 3, "node-1": 4, desk: 5 };
type MachineName = keyof typeof HOSTS;

interface ClusterOptions {
  /** What the servers start with. The default is `CHECKOUT`, which the desk always has. */
  readonly release?: string;
  /** `commands` uses `steppe cluster init` and `join`. `none` only installs the package, also on node-1. */
  readonly setup?: "by-hand" | "commands" | "none";
  /** More configuration for the three servers, in HCL. */
  readonly configuration?: string;
  /** Gives each server an ext4 file system of this size, which Steppe and Docker share. A test can fill it. */
  readonly diskMB?: number;
}

interface RequestOptions {
  readonly method?: string;
  readonly body?: unknown;
  /** The agent that gets the request. The default is the one in the desk's NOMAD_ADDR, server-1. */
  readonly via?: Machine;
  readonly port?: number;
}

/**
 * Three machines that are each server and node, with TLS, ACLs and Docker, and the operator's desk. They are set up
 * with the commands of the manual. Each has the public card eth0, with the default route, and the private card eth1.
 */
export class ProductionCluster {
  readonly #directory = mkdtempSync(join(tmpdir(), "steppe-machines-"));
  /** The packages and the programs of releases. Machines see it under the same path. */
  readonly #releases = join(this.#directory, "releases");
  readonly #packages = new Map<string, Promise<string>>();
  readonly #machines = new Map<string, Machine>();
  readonly #options: ClusterOptions;
  readonly #layers: readonly string[];
  readonly #public: Network;
  readonly #private: Network;

  private constructor(options: ClusterOptions, layers: string[], publicNetwork: Network, privateNetwork: Network) {
    this.#options = options;
    this.#layers = layers;
    this.#public = publicNetwork;
    this.#private = privateNetwork;
    mkdirSync(this.#releases);
    witnesses.add(this.logs);
  }

  /** Resolves when the three nodes are ready, and the desk has a management token. */
  static async start(options: ClusterOptions = {}): Promise<ProductionCluster> {
    const cluster = new ProductionCluster(
      options,
      await debianWithDocker(),
      await Network.create({ ipv4: "203.0.113", ipv6: "2001:db8::", hasRouter: true }),
      await Network.create({ ipv4: "10.0.0" }),
    );
    try {
      await cluster.#setUp();
    } catch (error) {
      await cluster.destroy();
      throw error;
    }
    return cluster;
  }

  get desk(): Machine {
    return this.machine("desk");
  }

  get servers(): Machine[] {
    return this.nodes.filter(({ name }) => name.startsWith("server-"));
  }

  /** All machines that run an agent. */
  get nodes(): Machine[] {
    return [...this.#machines.values()].filter(({ name }) => name !== "desk");
  }

  machine(name: string): Machine {
    const machine = this.#machines.get(name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return machine;
  }

  /** The addresses of a machine. */
  addresses({ name }: Machine): { private: string; public: string; publicIPv6: string } {
    const host = HOSTS[name as MachineName];
    return {
      private: this.#private.address(host),
      public: this.#public.address(host),
      publicIPv6: this.#public.addressIPv6(host),
    };
  }

  /** Sends a request from the desk, with its token, and returns the JSON of the response. It can be used in `until`. */
  async request<T>(path: string, { method = "GET", body, via, port = 4646 }: RequestOptions = {}): Promise<T> {
    const url = `https://${this.addresses(via ?? this.machine("server-1")).private}:${port}${path}`;
    const credentials = '--cacert "$NOMAD_CACERT" -H "Authorization: Bearer $NOMAD_TOKEN"';
    const data = body === undefined ? "" : "--data-binary @-";
    const curl = `curl -sS --max-time 10 ${credentials} -X ${method} ${data} -w '%{http_code}' '${url}'`;
    const output = await this.desk.type(curl, JSON.stringify(body)).catch(notYet);
    const [text, status] = [output.slice(0, -3), Number(output.slice(-3))];
    if (status !== 200) throw statusError(`${method} ${url}`, status, text);
    return JSON.parse(text || "null") as T;
  }

  /** Registers a job from the desk, without waiting for its allocations. */
  async runJob(hcl: string): Promise<void> {
    await this.desk.type("steppe job run -detach -", hcl);
  }

  /** Waits until each of these servers serves a read through the same leader, and returns the leader. */
  leader(servers: readonly Machine[] = this.servers): Promise<Machine> {
    return until(async () => {
      const views = servers.map((via) => this.request<RaftConfiguration>("/v1/operator/raft/configuration", { via }));
      const names = (await Promise.all(views)).map(({ Servers }) => Servers.find(({ Leader }) => Leader)?.Node);
      return servers.find(({ name }) => names.every((leader) => leader === `${name}.global`));
    }, "a leader");
  }

  /** Waits for what docs/operating/upgrading.md demands before the next server is restarted. */
  async waitUntilHealthy(): Promise<void> {
    await until(async () => {
      const health = await this.request<AutopilotHealth>("/v1/operator/autopilot/health");
      return health.Healthy && health.FailureTolerance === 1;
    }, "three healthy servers");
  }

  async restartAgent(machine: Machine): Promise<void> {
    await machine.type("systemctl restart steppe");
  }

  /** Installs a release as docs/getting-started/install.md says, which restarts a running agent. */
  async install(machine: Machine, release: string): Promise<void> {
    await this.#copyPackage(machine, release);
    await this.follow("install.md", "Upgrade", [machine]);
  }

  /** Adds node-1, which is no server, with `steppe cluster join` or `steppe node add`, as the setup demands. */
  async addNode(): Promise<Machine> {
    const node = await this.#boot("node-1", this.#options.release);
    await this.follow("cluster.md", "Install without starting", [node]);
    if (this.#options.setup === "commands") {
      await this.join([node], tokenIn(await this.machine("server-1").type("steppe cluster token create node"), "node"));
    } else {
      const [print, run] = sectionOf("cluster.md", "Secure the nodes");
      await typeBlock(print, (lines) => this.desk.type(lines));
      await this.desk.copyTo(node, "node-1.sh", "node-1.sh");
      await typeBlock(run, (lines) => node.type(lines));
    }
    await this.#waitForNodes();
    return node;
  }

  /** Destroys the three servers with their disks, and makes a new cluster of three new machines with their names. */
  async replaceServers(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.powerOff()));
    for (const { name } of this.servers) rmSync(join(this.#directory, name), { recursive: true });
    await Promise.all(this.servers.map(({ name }) => this.#boot(name as MachineName)));
    await this.follow("first-cluster.md", "Install the package", this.servers);
    await this.join(
      this.servers.slice(1),
      tokenIn(await this.follow("first-cluster.md", "The first machine"), "server"),
    );
  }

  /** Runs `steppe cluster join` on all these machines at once. */
  async join(machines: readonly Machine[], token: string): Promise<void> {
    const [block] = sectionOf("first-cluster.md", "The other machines");
    await Promise.all(machines.map((one) => typeBlock(block, (lines) => one.type(lines.replace("TOKEN", token)))));
  }

  /** Gives the desk a context with a management token, and its variables. */
  async connectDesk(): Promise<void> {
    const [invite, add] = sectionOf("connect.md", "From your own machine");
    const token = tokenIn(await typeBlock(invite, (lines) => this.machine("server-1").type(lines)), "user");
    await typeBlock(add, (lines) => this.desk.type(lines.replace("TOKEN", token)));
    await this.follow("connect.md", "nomad, consul and Terraform");
    await this.desk.type("export NOMAD_ADDR=https://10.0.0.1:4646");
  }

  /** Types a section of the manual on the machines that it names, or else `on` these. Returns the last output. */
  async follow(page: string, heading: string, on?: readonly Machine[]): Promise<string> {
    let printed = "";
    for (const block of sectionOf(page, heading)) {
      const machines = on ?? block.on.map((name) => this.machine(name));
      const typing = machines.map((machine) => typeBlock(block, (lines) => machine.type(`exec 2>&1\n${lines}`)));
      printed = (await Promise.all(typing)).at(-1) ?? "";
    }
    return printed;
  }

  /** The end of each agent's log. A wait that fails prints it. */
  readonly logs = (lineCount = 40): string => {
    const read = ["journalctl", "--unit=steppe", "--no-pager", "--output=cat", `--lines=${lineCount}`];
    const logs = this.nodes.map(({ name, enter }) => {
      const { stdout, stderr } = spawnSync(enter, read, { encoding: "utf8", timeout: 10_000 });
      return `--- ${name}\n${stdout}${stderr}`;
    });
    return logs.join("");
  };

  async destroy(): Promise<void> {
    witnesses.delete(this.logs);
    await Promise.all([...this.#machines.values()].map((machine) => machine.powerOff()));
    await Promise.all([this.#public.destroy(), this.#private.destroy()]);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #setUp(): Promise<void> {
    const servers = (["server-1", "server-2", "server-3"] as const).map((name) =>
      this.#boot(name, this.#options.release),
    );
    // A machine that is still booting could not be destroyed after another one's failure.
    const boots = [...servers, this.#boot("desk")];
    await Promise.allSettled(boots);
    await Promise.all(boots);
    const { configuration, setup = "by-hand" } = this.#options;
    if (setup === "none") await this.#boot("node-1", this.#options.release);
    await this.follow("first-cluster.md", "Install the package", [...this.#machines.values()]);
    if (configuration) for (const server of this.servers) await server.write("/etc/steppe.d/test.hcl", configuration);
    if (setup === "none") return;
    await (setup === "commands" ? this.#setUpWithCommands() : this.#setUpByHand());
    await this.#waitForNodes();
  }

  async #setUpWithCommands(): Promise<void> {
    const printed = await this.follow("first-cluster.md", "The first machine");
    await this.join(this.servers.slice(1), tokenIn(printed, "server"));
    await this.connectDesk();
  }

  async #setUpByHand(): Promise<void> {
    await this.follow("cluster.md", "Certificates");
    await this.follow("cluster.md", "Grow one server to three");
    for (const server of this.servers) {
      const own = ["global-server-nomad.pem", "global-server-nomad-key.pem"];
      for (const file of own) await this.desk.copyTo(server, `${server.name}/${file}`, `/etc/steppe/${file}`);
      await this.desk.copyTo(server, "nomad-agent-ca.pem", "/etc/steppe/nomad-agent-ca.pem");
    }
    await this.follow("cluster.md", "Secure the servers");
    const leader = "curl -s --cacert nomad-agent-ca.pem https://10.0.0.1:4646/v1/status/leader";
    await until(async () => (await this.desk.type(leader).catch(notYet)).includes(":4647"), "a leader with TLS");
    const token = /Secret ID += (\S+)/.exec(await this.follow("cluster.md", "The first token"))?.[1];
    await this.desk.type(`export NOMAD_TOKEN=${token}`);
  }

  async #boot(name: MachineName, release = CHECKOUT): Promise<Machine> {
    const checkouts = new Set([ROOT, release.endsWith(PROGRAM) ? release.slice(0, -PROGRAM.length) : ROOT]);
    const machine = new Machine({
      name,
      disk: join(this.#directory, name),
      layers: this.#layers,
      shared: [process.execPath, ...checkouts, this.#releases, ...[BACKUP_PROGRAMS].filter(existsSync)],
      cards: [this.#public, this.#private].map((network) => ({ network, host: HOSTS[name] })),
    });
    this.#machines.set(name, machine);
    const { diskMB } = this.#options;
    if (diskMB && name.startsWith("server-")) makeExt4(join(this.#directory, name, "data.ext4"), diskMB);
    await machine.powerOn();
    await this.#copyPackage(machine, release);
    // No registry is in reach.
    await machine.type(`docker import -c 'ENV PATH=/bin' /srv/busybox.tar ${IMAGE}
      docker import -c 'ENTRYPOINT ["/bin/sleep", "inf"]' /srv/busybox.tar ${PAUSE_IMAGE}`);
    return machine;
  }

  async #copyPackage(machine: Machine, release: string): Promise<void> {
    const file = this.#packages.get(release) ?? this.#buildPackage(release);
    this.#packages.set(release, file);
    await machine.type(`rm -f steppe_*.deb; cp '${await file}' .`);
  }

  async #buildPackage(release: string): Promise<string> {
    if (release.endsWith(".deb")) {
      copyFileSync(release, join(this.#releases, basename(release)));
      return join(this.#releases, basename(release));
    }
    const built = release === CHECKOUT ? join(ROOT, PROGRAM) : release;
    const program = built.endsWith(PROGRAM) ? built : await buildReleased(release, join(this.#releases, release));
    const file = join(this.#releases, `steppe_${basename(release)}.deb`);
    await packageProgram(program, file);
    return file;
  }

  async #waitForNodes(): Promise<void> {
    await until(async () => {
      const nodes = await this.request<NodeStub[]>("/v1/nodes");
      const usable = nodes.filter(({ Status, Drivers }) => Status === "ready" && Drivers["docker"]?.Healthy);
      return usable.length === this.nodes.length;
    }, "all nodes to be ready");
  }
}

/** The token for this role in the output of a command. */
export const tokenIn = (printed: string, role: string): string =>
  new RegExp(`steppe1\\.${role}\\.\\S+`).exec(printed)?.[0] ?? "";

interface RaftConfiguration {
  readonly Servers: readonly { readonly Node: string; readonly Leader: boolean }[];
}

interface AutopilotHealth {
  readonly Healthy: boolean;
  readonly FailureTolerance: number;
}

interface NodeStub {
  readonly Status: string;
  readonly Drivers: Readonly<Record<string, { readonly Healthy: boolean } | undefined>>;
}
