import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";

/** A machine's network card. */
export interface Card {
  readonly network: Network;
  /** The last part of its addresses. */
  readonly host: number;
}

interface NetworkOptions {
  /** The first three numbers of an IPv4 address, such as `10.0.0`. */
  readonly ipv4: string;
  /** The first 64 bits of an IPv6 address, such as `fd00:10::`. */
  readonly ipv6?: string;
  /** Machines get their default route from this network. Its router reports every other network as unreachable. */
  readonly hasRouter?: boolean;
}

const ROUTER = 254;

/** Runs commands of `ip` in the network namespace of a process. */
function ip(pid: number | undefined, commands: readonly string[]): void {
  execFileSync("nsenter", [`--target=${pid}`, "--net", "ip", "-batch", "-"], {
    input: commands.join("\n"),
    stdio: "pipe",
  });
}

/** A switch that connects machines. It is a bridge in a network namespace of its own, with no link to the host. */
export class Network {
  readonly #options: NetworkOptions;
  readonly #holder: ChildProcess;

  private constructor(options: NetworkOptions, holder: ChildProcess) {
    this.#options = options;
    this.#holder = holder;
  }

  static async create(options: NetworkOptions): Promise<Network> {
    const forward = "echo 1 >/proc/sys/net/ipv4/ip_forward && echo 1 >/proc/sys/net/ipv6/conf/all/forwarding";
    // The namespace lasts until the input of `cat` is closed, also if this process is killed.
    const holder = spawn("unshare", ["--net", "sh", "-c", `${forward}; echo ready; exec cat`], {
      stdio: ["pipe", "pipe", "inherit"],
      detached: true,
    });
    await once(holder.stdout, "data");
    const network = new Network(options, holder);
    // Without an address of its own, a bridge changes its MAC address with its ports.
    const bridge = [`link add switch address ${network.#macAddress(ROUTER)} type bridge`, "link set switch up"];
    ip(holder.pid, [...bridge, ...(options.hasRouter ? network.#addAddresses("switch", ROUTER) : [])]);
    return network;
  }

  address(host: number): string {
    return `${this.#options.ipv4}.${host}`;
  }

  addressIPv6(host: number): string {
    return `${this.#options.ipv6}${host}`;
  }

  /** Adds a card with this name to the network namespace of the process. */
  plugIn(host: number, pid: number, name: string): void {
    const { hasRouter, ipv6 } = this.#options;
    const card = `${name} address ${this.#macAddress(host)} netns ${pid}`;
    ip(this.#holder.pid, [`link add port${host} up master switch type veth peer name ${card}`]);
    const routers = hasRouter ? [this.address(ROUTER), ...(ipv6 ? [this.addressIPv6(ROUTER)] : [])] : [];
    const routes = routers.map((router) => `route add default via ${router}`);
    ip(pid, [...this.#addAddresses(name, host), `link set ${name} up`, ...routes]);
  }

  /** A machine that has shut down has lost its card already. */
  unplug(host: number): void {
    try {
      ip(this.#holder.pid, [`link delete port${host}`]);
    } catch (error) {
      if (!/Cannot find device|No such device/.test(String(error))) throw error;
    }
  }

  /** A card that is not connected keeps its link and its addresses, but all its packets are lost. */
  setConnected(host: number, isConnected: boolean): void {
    ip(this.#holder.pid, [`link set port${host} ${isConnected ? "master switch" : "nomaster"}`]);
  }

  async destroy(): Promise<void> {
    const closed = once(this.#holder, "close");
    this.#holder.stdin?.end();
    await closed;
  }

  #addAddresses(device: string, host: number): string[] {
    const ipv6 = this.#options.ipv6 ? [`address add ${this.addressIPv6(host)}/64 dev ${device} nodad`] : [];
    return [`address add ${this.address(host)}/24 dev ${device}`, ...ipv6];
  }

  /** It is the same after a reboot, as that of a real card is. */
  #macAddress(host: number): string {
    const bytes = [2, 0, ...this.address(host).split(".").map(Number)];
    return bytes.map((byte) => byte.toString(16).padStart(2, "0")).join(":");
  }
}
