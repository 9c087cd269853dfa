import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { missingPrograms, missingRoot } from "../prerequisite.js";

/** `.ci/install` unpacks Debian's cloud kernel here. */
export const KERNEL = "/var/cache/steppe-tests/kernel";
/** In the order of their dependencies: the network card, then the power button. */
const MODULES = [
  "virtio_ring",
  "virtio",
  "virtio_pci_legacy_dev",
  "virtio_pci_modern_dev",
  "virtio_pci",
  "failover",
  "net_failover",
  "virtio_net",
  "evdev",
  "button",
];

export const missingForGuests =
  missingRoot ??
  missingPrograms("qemu-system-x86_64", "cpio", "busybox") ??
  (existsSync(`${KERNEL}/boot`) ? undefined : `no kernel in ${KERNEL}: see .ci/install`);

/**
 * Writes `vmlinuz` and `initrd` of a guest into the directory. The guest prints "guest is up", serves /meminfo over
 * HTTP on the port, and prints "guest is down" when its power button is pressed.
 */
export function buildGuest(directory: string, port: number): void {
  const [kernel = ""] = readdirSync(`${KERNEL}/boot`).filter((name) => name.startsWith("vmlinuz"));
  copyFileSync(join(KERNEL, "boot", kernel), join(directory, "vmlinuz"));
  const root = join(directory, "root");
  const place = (name: string): string => {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    return join(root, name);
  };
  const script = (name: string, ...lines: string[]): void =>
    writeFileSync(place(name), ["#!/bin/busybox sh", ...lines, ""].join("\n"), { mode: 0o755 });
  copyFileSync("/bin/busybox", place("bin/busybox"));
  // Whatever is not a module is built into the kernel.
  const files = readdirSync(KERNEL, { recursive: true, encoding: "utf8" });
  const modules = MODULES.flatMap((name) => files.find((file) => basename(file).startsWith(`${name}.ko`)) ?? []);
  for (const file of modules) copyFileSync(join(KERNEL, file), place(basename(file)));
  script("etc/acpi/PWRF/00000080", "echo guest is down >/dev/console", "poweroff -f");
  script(
    "init",
    "/bin/busybox --install -s /bin",
    "mkdir -p /dev /proc && mount -t devtmpfs none /dev && mount -t proc none /proc",
    ...modules.map((file) => `insmod /${basename(file)}`),
    "ip link set eth0 up && ip address add 10.0.2.15/24 dev eth0 && ip route add default via 10.0.2.2",
    "acpid -l /dev/null -p /acpid.pid",
    "mkdir /www && cat /proc/meminfo >/www/meminfo && echo guest is up",
    `exec httpd -f -p ${port} -h /www`,
  );
  execFileSync("sh", ["-c", "find . | cpio --quiet -o -H newc >../initrd"], { cwd: root });
}
