import { readFileSync } from "node:fs";

/**
 * The interfaces that container engines, CNI plugins and virtual machine managers create for their guests. Every
 * machine has the same addresses on them. Being a bridge is no criterion: a server's uplink is often one too.
 */
const GUEST_INTERFACE =
  /^(docker\d+|docker_gwbridge|br-[0-9a-f]{12}|nomad|steppe0|podman\d+|cni\d+|cni-podman\d+|cbr\d+|virbr\d+|(lxc|lxd|incus)br\d+|flannel\.\d+|steppe-vxlan|veth[0-9a-f]{8})$/;

/** Whether an interface connects this machine only to its own containers or virtual machines. */
export const isContainerBridge = (name: string): boolean => GUEST_INTERFACE.test(name);

/** The interface of the default route with the lowest metric, IPv4 before IPv6. Undefined if there is none. */
export function defaultRouteInterface(): string | undefined {
  const ipv4 = readRoutes("/proc/net/route")
    .filter(([, destination, , , , , , mask]) => destination === "00000000" && mask === "00000000")
    .map(([name, , , , , , metric]) => ({ name, metric: Number(metric) }));
  const ipv6 = readRoutes("/proc/net/ipv6_route")
    .filter(([destination = "", prefixLength]) => /^0{32}$/.test(destination) && prefixLength === "00")
    .map((fields) => ({ name: fields.at(-1), metric: Number.parseInt(fields[5] ?? "", 16) }));
  const preferred = (routes: typeof ipv4): string | undefined =>
    routes.sort((a, b) => a.metric - b.metric).find(({ name }) => name !== "lo")?.name;
  return preferred(ipv4) ?? preferred(ipv6);
}

/** The bridges of container engines. No routes between machines lead to them, unlike those of some CNI plugins. */
const ENGINE_BRIDGE = /^(docker\d+|br-[0-9a-f]{12}|(cni-)?podman\d+)$/;

/** The IPv4 subnets of the container engines' bridges. The routing table also has those without a container. */
export function engineSubnets(routes = readRoutes("/proc/net/route")): string[] {
  return routes
    .filter(([name = "", , gateway]) => ENGINE_BRIDGE.test(name) && gateway === "00000000")
    .map(([, destination = "", , , , , , mask = ""]) => {
      const length = Number.parseInt(mask, 16).toString(2).replaceAll("0", "").length;
      return `${addressOf(destination)}/${length}`;
    });
}

/** The veth interfaces that have an IPv4 route, as those of the CNI plugin `ptp` do. */
export function routedVeths(): { device: string; address: string }[] {
  return readRoutes("/proc/net/route")
    .filter(([name = ""]) => name.startsWith("veth"))
    .map(([device = "", destination = ""]) => ({ device, address: addressOf(destination) }));
}

const addressOf = (hex: string): string => Buffer.from(hex, "hex").reverse().join(".");

/** The fields of each line of a routing table. Empty on systems other than Linux. */
function readRoutes(path: string): string[][] {
  try {
    return readFileSync(path, "utf8")
      .split("\n")
      .map((line) => line.trim().split(/\s+/));
  } catch {
    return [];
  }
}
