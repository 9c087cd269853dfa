// What a machine lacks for containers and Compose files. It can still be a server, so these are only warnings.
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { isIPv4 } from "node:net";
import { join } from "node:path";

import type { Configuration } from "@steppe/agent/configuration";
import { isLoopbackAddress, isPrivateRange } from "@steppe/structs";

const PROGRAM_DIRECTORIES = [
  "/usr/local/sbin",
  "/usr/local/bin",
  "/usr/sbin",
  "/usr/bin",
  "/sbin",
  "/bin",
  "/snap/bin",
];

export const WIREGUARD_GUIDE = "docs/guides/wireguard.md";

export const isPublicIPv4 = (address: string): boolean =>
  isIPv4(address) && !isPrivateRange(address) && !isLoopbackAddress(address);

/** `root` is the root of the file system. */
export function hostWarnings({ client, settings, advertise }: Configuration, root = "/"): string[] {
  if (client === undefined) return [];
  const find = (name: string, directories = PROGRAM_DIRECTORIES): string | undefined =>
    directories.map((directory) => join(root, directory, name)).find((path) => existsSync(path));
  const [docker, podman, selinux] = [find("docker"), find("podman"), find("enforce", ["/sys/fs/selinux"])];
  const missing = [
    !find("portmap", settings.client.cni_path.split(":")) && "containernetworking-plugins",
    !find("iptables") && "iptables",
    !find("ip") && "iproute2",
  ].filter(Boolean);
  const { enabled, interface: device, allow_public: allowsPublic } = settings.client.cluster_network;
  const warnings = [
    !docker && !podman && "this machine runs no containers until you install Docker or Podman",
    docker &&
      realpathSync(docker).endsWith("/snap") &&
      "Docker's snap cannot mount the directories of tasks: replace it with the package docker.io or docker-ce",
    missing.length > 0 &&
      `Compose files and bridge networks need ${missing.join(", ")}: install that, and run \`systemctl restart steppe\``,
    podman &&
      selinux &&
      readFileSync(selinux, "utf8").trim() === "1" &&
      'SELinux keeps containers from their directories, unless the plugin podman has `volumes { selinuxlabel = "z" }`',
    isPublicIPv4(advertise.http.replace(/:\d+$/, "")) &&
      enabled &&
      !device &&
      !allowsPublic &&
      `this machine advertises a public address, so it takes no Compose services: their packets between machines are not encrypted. Connect the machines with WireGuard: ${WIREGUARD_GUIDE}`,
    resolverWarning(root),
  ];
  return warnings.flatMap((text) => (text ? `Warning: ${text}` : []));
}

/** A group's own network cannot reach the machine's loopback. systemd-resolved lists its upstream servers in a file. */
function resolverWarning(root: string): string | undefined {
  const servers = ["etc/resolv.conf", "run/systemd/resolve/resolv.conf"]
    .map((file) => join(root, file))
    .filter((file) => existsSync(file))
    .flatMap((file) => readFileSync(file, "utf8").match(/(?<=^[ \t]*nameserver[ \t]+)\S+/gm) ?? []);
  if (servers.length === 0)
    return "/etc/resolv.conf has no nameserver, so containers resolve no outside names: add one";
  if (!servers.every((address) => isLoopbackAddress(address))) return undefined;
  return "/etc/resolv.conf has only name servers on loopback, so groups in bridge mode resolve no outside names: add another nameserver, or give those groups a `dns` block";
}
