import { realpath, symlink, writeFile } from "node:fs/promises";

import { afterAll, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { divideMemory, qemuArguments } from "../../src/qemu/command-line.js";
import { GuestFiles } from "../../src/qemu/guest-files.js";
import { preparedTask, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

const resources = { cpuShares: 100, cpuFraction: 0.1, cores: [], memoryMB: 512, memoryMaxMB: 0 };
const ports = [
  { label: "http", hostIP: "10.0.0.5", hostPort: 21_000, to: 80 },
  { label: "ssh", hostIP: "10.0.0.5", hostPort: 22_000, to: 0 },
];
const task = await preparedTask({ resources, ports });
const local = await realpath(task.directories.local);
const [offered, outside] = [await realpath(await temporaryDirectory()), await temporaryDirectory()];
afterAll(removeTemporaryDirectories);

/** The header of a qcow2 image of version 3. */
function qcow2({ backing = "", features = 0n }): Buffer {
  const header = Buffer.alloc(512);
  header.write("QFI\xfb\0\0\0\x03", "latin1");
  if (backing) header.writeBigUInt64BE(128n, 8);
  header.writeUInt32BE(header.write(backing, 128), 16);
  header.writeBigUInt64BE(features, 72);
  return header;
}

const FILES = {
  [`${local}/disk.img`]: "",
  [`${local}/a,b.qcow2`]: qcow2({}),
  [`${local}/overlay`]: qcow2({ backing: `${offered}/base` }),
  [`${local}/backed`]: qcow2({ backing: `${outside}/file` }),
  [`${local}/climbing`]: qcow2({ backing: `${offered}/../file` }),
  [`${local}/split`]: qcow2({ features: 4n }),
  [`${local}/vmdk`]: "# Disk DescriptorFile\n",
  [`${offered}/base`]: "",
  [`${outside}/file`]: "",
};
for (const [file, content] of Object.entries(FILES)) await writeFile(file, content);
await symlink(`${outside}/file`, `${local}/link`);

async function line(config: object, overrides: object = {}, allowlist: string[] = []): Promise<string> {
  const own = { ...task, config: { image_path: "disk.img", ...config }, ...overrides };
  return (await qemuArguments(own, allowlist, new GuestFiles(own, [offered], undefined))).join(" ");
}

test("the defaults", async () => {
  expect(await line({})).toBe(
    `-machine type=pc -name t -accel tcg,tb-size=32 -m 408M -drive file=./local/disk.img,format=raw,if=ide,id=image0 -nographic`,
  );
  expect(await line({ accelerator: "kvm" }, { resources: { ...resources, cores: [2, 3] } })).toContain(
    "-accel kvm -m 440M -smp 2 ",
  );
  expect(await line({ args: ["-m", "128", "-enable-kvm"] })).not.toMatch(/-accel|-m \d+M/);
});

test("the group's ports are forwarded from the node's address, or inside the group's network", async () => {
  const config = { ports: ["http"], port_map: [{ ssh: 22 }] };
  expect(await line(config)).toMatch(/hostfwd=tcp:10.0.0.5:21000-:80,hostfwd=udp:.*tcp:10.0.0.5:22000-:22,/);
  expect(await line(config, { network: {} })).toMatch(/hostfwd=tcp::80-:80,.*hostfwd=tcp::22000-:22,/);
});

test("the guest and QEMU together stay within the task's limit", async () => {
  const megabytes = fc.integer({ min: 128, max: 2 ** 20 });
  await fc.assert(
    fc.property(megabytes, fc.option(megabytes, { nil: 0 }), fc.boolean(), (memoryMB, memoryMaxMB, emulates) => {
      const { guestMB, cacheMB } = divideMemory({ ...resources, memoryMB, memoryMaxMB }, emulates);
      expect(guestMB + cacheMB + 64).toBeLessThan(Math.max(memoryMB, memoryMaxMB));
      expect(guestMB).toBeGreaterThanOrEqual(16);
      expect(guestMB).toBeLessThanOrEqual(memoryMB);
    }),
  );
  expect(await line({}, { resources: { ...resources, memoryMaxMB: 1024 } })).toContain("-m 512M");
  await expect(line({}, { resources: { ...resources, memoryMB: 64 } })).rejects.toThrow("QEMU itself needs 97 MB");
});

test.each([
  ["local/a,b.qcow2", `file=./local/a,,b.qcow2,format=qcow2,if`],
  ["overlay", `file=./local/overlay,format=qcow2,if`],
  [`${offered}/base`, `file=${offered}/base,if`],
])("an image that is allowed (%#)", async (name, drive) => expect(await line({ image_path: name })).toContain(drive));

test.each([`${outside}/file`, `${outside}/none`, "link", "backed", "climbing", "split", "vmdk"])(
  "an image that needs image_paths (%#)",
  async (name) => {
    for (const config of [{ image_path: name }, { args: ["-hdb", name] }, { args: ["-drive", `file=${name}`] }])
      await expect(line(config)).rejects.toThrow("see its option image_paths");
  },
);

test.each([
  "-nodefaults -smp 2 -cpu host -vnc 127.0.0.1:1 -boot d -machine q35,smm=off",
  "-device e1000,netdev=user.0 -netdev user,id=user.0,hostfwd=tcp::1234-:80",
  "-netdev bridge,id=hn0 -device virtio-net-pci,netdev=hn0,id=nic1,mac=52:54:00:00:00:01",
  "-smbios type=1,serial=ds=nocloud-net;s=http://example.com/vm/",
])("%s needs no permission", async (args) => expect(await line({ args: args.split(" ") })).toContain(args));

test.each([
  "-netdev tap,id=a,script=local/x",
  "-nic user,smb=/etc",
  "-nic user,type=tap",
  "-device loader,file=/etc/passwd",
  "-device e1000,romfile=/etc/passwd",
  "-device usb-host",
  "-drive file=fat:rw:/etc",
  "-drive file=disk.img,backing.file.filename=/etc/passwd",
  "-machine pc,dumpdtb=/tmp/x",
  "-serial file:/tmp/x",
  "--plugin local/x.so",
  "-constructor x",
])("%s needs args_allowlist", async (text) => {
  const args = text.split(" ");
  await expect(line({ args })).rejects.toThrow("see its option args_allowlist");
  await expect(line({ args }, {}, ["-smp"])).rejects.toThrow("see its option args_allowlist");
  expect(await line({ args }, {}, [args[0].replace("--", "-")])).toContain(text);
});

test("no combination of options brings in a path of the node", async () => {
  const flag = fc.constantFrom(
    "-drive",
    "-device",
    "-netdev",
    "-machine",
    "-boot",
    "-kernel",
    "-cdrom",
    "-usb",
    "-vnc",
  );
  const key = fc.constantFrom("", "file=", "format=raw,file=", "romfile=", "splash=", "kernel=", "unix:", "user,tftp=");
  const start = fc.constantFrom("", "user,", "e1000,", "file=disk.img,", "file=disk.img,,", "id=a,");
  await fc.assert(
    fc.property(flag, start, key, async (name, before, option) => {
      await expect(line({ args: [name, `${before}${option}${outside}/file`] })).rejects.toThrow();
    }),
  );
});

test.each([
  [{ image_path: "" }, "image_path must be set"],
  [{ image_path: "local/none.img" }, "download it with an artifact block"],
  [{ drive_interface: "ide,file=/etc/passwd" }, "drive_interface must be one word"],
  [{ ports: ["db"] }, "db is not one of them"],
  [{ port_map: { ssh: "x" } }, "a port from 1 to 65535"],
  [{ args: ["nodefaults"] }, '"nodefaults" is neither'],
])("%j is refused", async (config, message) => await expect(line(config)).rejects.toThrow(message));
