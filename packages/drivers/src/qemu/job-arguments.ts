import { matchesAny } from "../config/patterns.js";
import { errors } from "../contract/errors.js";
import type { GuestFiles } from "./guest-files.js";

const words = (text: string): string[] => text.split(" ");

/** Flags without a value. */
const SWITCHES = words(
  "nodefaults nodefconfig no-user-config nographic enable-kvm no-reboot no-shutdown no-acpi no-hpet snapshot usb",
);
/** Flags whose value concerns only the guest. */
const PLAIN = words("m smp cpu append name uuid rtc vga accel overcommit");
/** Flags whose value is a file that QEMU passes to the guest as it is. */
const FILES = words("kernel initrd bios dtb");
/** Short forms of `-drive`, with its options. */
const DISKS: Readonly<Record<string, string>> = {
  cdrom: "index=2,media=cdrom",
  ...Object.fromEntries(words("hda hdb hdc hdd").map((flag, index) => [flag, `index=${index},media=disk`])),
};

/**
 * A flag whose value is `[TYPE,]KEY=VALUE,...`. Keys are allowed by name, because many others name a file, a program or
 * a device of the node, such as `romfile`, `script` and `host`.
 */
interface OptionList {
  readonly type: RegExp;
  readonly keys: readonly string[];
}

const NO_TYPE = /^$/;
const MACHINE = { type: /^[\w.-]*$/, keys: words("type accel usb vmport smm hpet acpi kernel-irqchip gic-version") };
/** The type `bridge` goes through QEMU's helper, which has the operator's own list of bridges in bridge.conf. */
const NETWORK = {
  type: /^(user|nic|none|bridge)$/,
  keys: words("id netdev model mac macaddr br hostfwd restrict net host hostname dhcpstart dns dnssearch ipv4 ipv6"),
};
const OPTION_LISTS: Readonly<Record<string, OptionList>> = {
  M: MACHINE,
  machine: MACHINE,
  net: NETWORK,
  netdev: NETWORK,
  nic: NETWORK,
  boot: { type: /^[a-p]*$/, keys: words("order once menu strict reboot-timeout") },
  display: { type: /^none$/, keys: [] },
  monitor: { type: /^none$/, keys: [] },
  serial: { type: /^(none|null|stdio|mon:stdio)$/, keys: [] },
  vnc: { type: /^(none|[\d.]*:\d+|localhost:\d+)$/, keys: [] },
  smbios: { type: NO_TYPE, keys: words("type vendor manufacturer product version serial uuid sku family value uefi") },
  fw_cfg: { type: NO_TYPE, keys: words("name string") },
  device: {
    type: /^(?!usb-host|usb-mtp|vfio|vhost|.*passthru|.*loader)[\w-]+$/,
    keys: words("id netdev mac drive bus addr bootindex serial mq vectors"),
  },
  drive: {
    type: NO_TYPE,
    keys: words("file format id if index media bus unit cache aio discard readonly snapshot"),
  },
};

/** Doubles commas, as QEMU requires inside a value of an option list. */
export const escapeValue = (value: string): string => value.replaceAll(",", ",,");

/**
 * Checks a job's `args`, and returns them with the real paths of their files. With the node's `args_allowlist`, only
 * its flags are allowed, with any value. Without it, only what reaches nothing on the node is. @throws `notAllowed`
 */
export async function checkedArguments(
  args: readonly string[],
  allowlist: readonly string[],
  files: GuestFiles,
): Promise<string[]> {
  if (allowlist.length > 0) {
    const refused = args.find((arg) => arg.startsWith("-") && !matchesAny(arg.replace(/^--/, "-"), allowlist));
    if (refused !== undefined) throw notAllowed(refused);
    return [...args];
  }
  const checked: string[] = [];
  for (let i = 0; i < args.length; i++) {
    const flag = args[i] ?? "";
    if (!flag.startsWith("-"))
      throw errors.badConfig({ field: "args", expected: `flags and their values: "${flag}" is neither` });
    const name = flag.replace(/^--?/, "");
    checked.push(...(SWITCHES.includes(name) ? [flag] : await checkedFlag(name, args[++i] ?? "", files)));
  }
  return checked;
}

async function checkedFlag(name: string, value: string, files: GuestFiles): Promise<[string, string]> {
  const flag = `-${name}`;
  if (PLAIN.includes(name)) return [flag, value];
  if (FILES.includes(name)) {
    const file = await files.resolve(value);
    // For a multiboot kernel, QEMU splits the value into several file names.
    if (/[, ]/.test(file))
      throw errors.badConfig({ field: `the file of ${flag}`, expected: "without commas or spaces" });
    return [flag, file];
  }
  if (Object.hasOwn(DISKS, name)) return ["-drive", `${await driveFile(value, undefined, files)},${DISKS[name]}`];
  const rule = Object.hasOwn(OPTION_LISTS, name) ? OPTION_LISTS[name] : undefined;
  if (rule === undefined) throw notAllowed(flag);
  // An escaped comma is not parsed: each piece has to be a valid option.
  const parts = value.split(",");
  const type = parts[0]?.includes("=") ? "" : (parts.shift() ?? "");
  if (!rule.type.test(type)) throw notAllowed(`${flag} ${type || value}`);
  const options = parts.map((part) => [part.split("=", 1)[0] ?? "", part.slice(part.indexOf("=") + 1)] as const);
  const refused = options.find(([key]) => !rule.keys.includes(key));
  if (refused) throw notAllowed(`${flag} with the option "${refused[0]}"`);
  if (name !== "drive") return [flag, value];
  const { file, format, ...others } = Object.fromEntries(options);
  const source = file === undefined ? [] : [await driveFile(file, format, files)];
  return [flag, [...source, ...Object.entries(others).map((option) => option.join("="))].join(",")];
}

/** The options `file` and `format` of a drive. A job's own `format` counts only if it cannot name further files. */
export async function driveFile(name: string, wanted: string | undefined, files: GuestFiles): Promise<string> {
  // QEMU follows symlinks in a `fat:` directory, and the other protocols reach sockets and devices.
  if (/^[^/]*:/.test(name)) throw notAllowed(`-drive with ${name.split(":")[0]}:`);
  const disk = await files.disk(name);
  const format = wanted === "raw" ? wanted : (disk.format ?? wanted);
  return `file=${escapeValue(disk.file)}${format === undefined ? "" : `,format=${format}`}`;
}

const notAllowed = (what: string): Error =>
  errors.notAllowed({ what: `QEMU arguments such as ${what}`, option: "args_allowlist" });
