import { afterAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import * as fc from "fast-check";

import { assertFields } from "../../src/config/fields.js";
import { containerRules } from "../../src/container/container-rules.js";
import { createDrivers } from "../../src/create-drivers.js";
import { archiveFile } from "../../src/podman/archives.js";
import { PODMAN_TASK_FIELDS } from "../../src/podman/podman-fields.js";
import { podmanSpec, withOwnInit } from "../../src/podman/podman-spec.js";
import { unreadDriverSettings } from "../../src/unread-settings.js";
import { preparedTask, quietLogger, removeTemporaryDirectories } from "../fixtures.js";

const task = await preparedTask();
const STRICT = containerRules(() => undefined);
const OPEN = { privileged: true, volumes: true, capabilities: ["all"] };
afterAll(removeTemporaryDirectories);

function spec(config, rules = STRICT, overrides = {}) {
  assertFields("podman", config, PODMAN_TASK_FIELDS);
  archiveFile(config.image ?? "", task, rules);
  return podmanSpec({ ...task, config, ...overrides }, rules, "me");
}

test.each([
  [{ volumes: ["/etc:/e"] }, "volumes.enabled"],
  [{ volumes: ["../alloc/data:/d"] }, "volumes.enabled"],
  [{ volumes: ["local:/e:O,upperdir=/etc,workdir=/tmp"] }, "volumes.enabled"],
  [{ init: true, init_path: "/usr/bin/tini" }, "volumes.enabled"],
  [{ image: "oci-archive:/srv/image.tar" }, "volumes.enabled"],
  [{ logging: { options: [{ path: "/etc/x" }] } }, "volumes.enabled"],
  [{ cap_add: ["NET_ADMIN"] }, "allow_caps"],
  [{ privileged: true }, "allow_privileged"],
  [{ devices: ["/dev/net/tun"] }, "allow_privileged"],
  [{ apparmor_profile: "unconfined" }, "allow_privileged"],
  [{ selinux_opts: ["disable"] }, "allow_privileged"],
  [{ security_opt: ["seccomp=unconfined"] }, "allow_privileged"],
  [{ ipc_mode: "host" }, "allow_privileged"],
  [{ userns: "ns:/proc/1/ns/user" }, "allow_privileged"],
  [{ network_mode: "container:other" }, "allow_privileged"],
])("%j needs %s", (config, option) => {
  expect(() => spec(config)).toThrow(`see its option ${option}`);
  expect(() => spec(config, OPEN)).not.toThrow();
});

test.each([
  [{ work_dir: "/" }, "work_dir is not a field of the podman driver"],
  [{ shm_size: "lots" }, 'shm_size must be a size such as "512m"'],
  [{ memory_swappiness: 101 }, "from 0 to 100"],
  [{ tmpfs: ["var"] }, "absolute paths"],
  [{ devices: ["/a:/b:/c"] }, "HOST[:CONTAINER][:rwm]"],
  [{ logging: { driver: "syslog" } }, "nomad or journald"],
  [{ image: "dir:/etc" }, "image must be a name"],
  [{ image: "oci-archive:https://example.com/a.tar" }, "artifact block"],
  [{ image: "docker-archive:../../x.tar" }, "escapes"],
  [{ volumes: ["../other/secrets:/s"] }, "escapes"],
])("%j is refused", (config, message) => expect(() => spec(config, OPEN)).toThrow(message));

test("tasks of one allocation share namespaces without any permission", () => {
  const { HostConfig } = spec({ network_mode: "task:my server", ipc_mode: "task:db", userns: "keep-id:uid=1" });
  expect(HostConfig).toMatchObject({
    NetworkMode: "container:my_server-a",
    IpcMode: "container:db-a",
    UsernsMode: "keep-id:uid=1",
  });
});

test("a task joins the group's network by its file", () => {
  const network = { file: "/run/netns/a", hostname: "box", resolverFile: "/state/resolv.conf", enter: [] };
  const found = spec({}, STRICT, { network, dns: { servers: ["192.0.2.1"], searches: [], options: [] } });
  expect(found).toMatchObject({ Hostname: "box", HostConfig: { NetworkMode: "ns:/run/netns/a", Dns: [] } });
  expect(found.HostConfig.Binds).toContain("/state/resolv.conf:/etc/resolv.conf:ro");
});

test("devices, swap and journald", () => {
  const logging = { driver: "journald", options: [{ tag: "redis" }] };
  const config = { devices: ["/dev/a:rw", "/dev/b:/dev/c"], memory_swap: "-1", memory_swappiness: 60, logging };
  expect(spec({ ...config, memory_reservation: "20m" }, OPEN).HostConfig).toMatchObject({
    MemoryReservation: 20 * 2 ** 20,
    Devices: [
      { PathOnHost: "/dev/a", PathInContainer: "/dev/a", CgroupPermissions: "rw" },
      { PathOnHost: "/dev/b", PathInContainer: "/dev/c", CgroupPermissions: "rwm" },
    ],
    MemorySwap: -1,
    MemorySwappiness: 60,
    LogConfig: { Type: "journald", Config: { tag: "redis" } },
  });
});

test("more swap than memory needs a setting of the node", () => {
  const events: string[] = [];
  const notify = (event: string) => events.push(event);
  const limits = (rules) =>
    ["100m", "1t", "-1"].map((memory_swap) => spec({ memory_swap }, rules, { notify }).HostConfig.MemorySwap);
  expect(limits(STRICT)).toEqual([100 * 2 ** 20, 128 * 2 ** 20, 128 * 2 ** 20]);
  expect(limits({ ...STRICT, unlimitedSwap: true })).toEqual([100 * 2 ** 20, 2 ** 40, -1]);
  expect(events).toEqual(Array(2).fill(expect.stringContaining("allow_unlimited_swap")));
});

test("sizes have binary units, in any spelling", async () => {
  const units = Object.entries({ "": 0, b: 0, k: 10, M: 20, mb: 20, GiB: 30 });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 100_000 }), fc.constantFrom(...units), (amount, [unit, bits]) => {
      expect(spec({ shm_size: `${amount}${unit}` }).HostConfig.ShmSize).toBe(amount * 2 ** bits);
    }),
  );
});

test("init_path runs what the container would have run", () => {
  const image = { Entrypoint: ["/entry"], Cmd: ["serve"] };
  const command = (config) => {
    const { Entrypoint, Cmd } = withOwnInit(spec(config), image);
    return [...Entrypoint.slice(2), ...Cmd].join(" ");
  };
  expect([{}, { args: ["-v"] }, { entrypoint: "/own" }].map(command)).toEqual(["/entry serve", "/entry -v", "/own"]);
});

test.each([
  [{ socket_path: "unix://nowhere/podman.sock" }, "unix:///nowhere/podman.sock cannot be reached"],
  [{ socket: [{ socket_path: "/nowhere/a" }, { socket_path: "/nowhere/b" }] }, "socket.name must be unique"],
  [{ socket_path: "/nowhere/a", socket: [{ name: "b" }] }, "socket_path must be left out"],
  [{ logging: [{ driver: "syslog" }] }, "nomad or journald"],
  [{ sockets: [] }, "sockets is not a field"],
])("a node with %j says why it has no podman", async (config, reason) => {
  const settings = { plugin: { "nomad-driver-podman": { config } } };
  const drivers = createDrivers({
    config: settings,
    devMode: false,
    owner: "n",
    clock: systemClock,
    logger: quietLogger,
  });
  const { detected, description } = await drivers.get("podman").fingerprint();
  expect({ detected, description }).toEqual({ detected: false, description: expect.stringContaining(reason) });
  expect(unreadDriverSettings(settings)).toEqual([]);
});
