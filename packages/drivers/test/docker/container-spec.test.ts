import { afterEach, describe, expect, test } from "@jest/globals";
import type { CONFIG_FIELD_RULES } from "@steppe/structs";

import { ConfigReader } from "../../src/config/config-reader.js";
import { assertFields } from "../../src/config/fields.js";
import { DOCKER_TASK_FIELDS } from "../../src/docker/task-fields.js";
import { containerSpec } from "../../src/container/container-spec.js";
import { DEFAULT_CAPABILITIES } from "../../src/config/capabilities.js";
import type { ContainerRules } from "../../src/container/container-rules.js";
import { assertEngineSupports } from "../../src/docker/podman-service.js";
import { preparedTask, removeTemporaryDirectories, taskConfig } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

const CLOSED: ContainerRules = { privileged: false, volumes: false, capabilities: DEFAULT_CAPABILITIES };

interface Spec {
  readonly HostConfig: Readonly<Record<string, unknown>>;
  readonly NetworkingConfig: unknown;
  readonly Labels: Readonly<Record<string, string>>;
}

function specOf(config: Record<string, unknown>, rules: Partial<ContainerRules> = {}): Spec {
  assertFields("docker", config, DOCKER_TASK_FIELDS);
  const task = taskConfig("/srv", { config });
  return containerSpec("x", new ConfigReader(config), task, { ...CLOSED, ...rules }, "o") as unknown as Spec;
}

type Rules = (typeof CONFIG_FIELD_RULES)["docker"];
/** The fields by which a container reaches the node; `load` is read before there is one. */
type Guarded = {
  [Field in keyof Rules]: Rules[Field] extends "own" | Readonly<Record<string, "own">> ? never : Field;
}[Exclude<keyof Rules, "load">];

const driver_config = [{ name: "local" }];
/** What is refused by default, and what the node says to allow it: each such field needs a case. */
const GUARDED: Readonly<Record<Guarded, readonly (readonly [value: unknown, allowing: Partial<ContainerRules>])[]>> = {
  pid_mode: [
    ["host", { modes: { pid: ["host"] } }],
    ["container:x", { modes: { pid: ["cont*"] } }],
  ],
  ipc_mode: [["host", { modes: { ipc: ["*"] } }]],
  userns_mode: [["host", { modes: { userns: ["host"] } }]],
  uts_mode: [["host", { modes: { uts: ["host"] } }]],
  cgroupns: [["host", { privileged: true }]],
  network_mode: [
    ["container:t-of-another-allocation", { modes: { network: ["container"] } }],
    ["ns:/proc/1/ns/net", { privileged: true }],
  ],
  privileged: [[true, { privileged: true }]],
  devices: [[[{ host_path: "/dev/null" }], { privileged: true }]],
  security_opt: [
    [["seccomp=unconfined"], { privileged: true }],
    [["apparmor:unconfined"], { privileged: true }],
  ],
  runtime: [["unconfined", { runtimes: ["unconfined"] }]],
  cap_add: [[["net_admin"], { capabilities: ["all"] }]],
  volumes: [[["/etc:/e"], { volumes: true }]],
  volume_driver: [["pxd", { volumes: true }]],
  mount: [
    [[{ type: "bind", source: "/etc", target: "/e" }], { volumes: true }],
    [[{ target: "/x", volume_options: [{ driver_config }] }], { volumes: true }],
  ],
  mounts: [[[{ source: "named", target: "/x" }], { volumes: true }]],
  logging: [
    [[{ config: [{ path: "/etc/cron.d/x" }] }], { volumes: true }],
    [[{ type: "syslog", config: [{ "syslog-address": "unixgram:///run/x" }] }], { volumes: true }],
    [[{ driver: "splunk", config: [{ "splunk-capath": "/etc/x" }] }], { volumes: true }],
  ],
};

describe("what a job may not have unless the node allows it", () => {
  test.each(Object.entries(GUARDED))("%s", (field, cases) => {
    for (const [value, allowing] of cases) {
      expect(() => specOf({ [field]: value })).toThrow(expect.objectContaining({ code: "notAllowed" }));
      expect(() => specOf({ [field]: value }, allowing)).not.toThrow();
    }
  });

  test("more processes than the node allows", () => {
    expect(() => specOf({ pids_limit: 11 }, { pidsLimit: 10 })).toThrow(
      expect.objectContaining({ code: "notAllowed" }),
    );
    expect(() => specOf({ pids_limit: 11 }, { pidsLimit: 11 })).not.toThrow();
  });

  test("what takes nothing from the node's guards needs no permission", () => {
    const config = { ipc_mode: "private", cgroupns: "private", runtime: "runc", security_opt: ["no-new-privileges"] };
    expect(specOf(config).HostConfig).toMatchObject({ IpcMode: "private", CgroupnsMode: "private", Runtime: "runc" });
    const beside = `container:t-${taskConfig("/srv", {}).allocationId}`;
    expect(specOf({ network_mode: beside }).HostConfig["NetworkMode"]).toBe(beside);
    const logging = [{ type: "awslogs", config: [{ "awslogs-group": "/ecs/app" }] }];
    expect(specOf({ logging }).HostConfig["LogConfig"]).toMatchObject({ Type: "awslogs" });
  });

  test("capabilities that engines give by themselves are withheld unless they are allowed", () => {
    expect(specOf({}).HostConfig["CapDrop"]).toEqual(["NET_RAW"]);
    expect(specOf({}, { capabilities: ["all"] }).HostConfig["CapDrop"]).toEqual([]);
  });
});

test("a volume is what its driver and options say", () => {
  const driver_config = [{ name: "local", options: [{ type: "nfs", device: ":/export" }] }];
  const mount = [{ target: "/data", source: "shared", volume_options: [{ driver_config }] }];
  expect(specOf({ mount }, { volumes: true }).HostConfig["Mounts"]).toEqual([
    {
      ...{ Type: "volume", Source: "shared", Target: "/data", ReadOnly: false },
      VolumeOptions: {
        ...{ NoCopy: false, Labels: {} },
        DriverConfig: { Name: "local", Options: { type: "nfs", device: ":/export" } },
      },
    },
  ]);
  const named = specOf({ volume_driver: "pxd", volumes: ["v:/data"] }, { volumes: true }).HostConfig;
  expect(named).toMatchObject({ VolumeDriver: "pxd", Binds: expect.arrayContaining(["v:/data"]) });
});

test.each([
  [{ runtime: "runsc" }, "runtime"],
  [{ cgroupns: "host" }, "cgroupns"],
  [{ mount: [{ target: "/x", volume_options: [{ no_copy: true }] }] }, "mount.volume_options"],
])("podman would pass over %j: it is refused by name", (config, field) => {
  const check = (engine: string): void =>
    assertEngineSupports({ Components: [{ Name: engine }] }, new ConfigReader(config));
  expect(() => check("Podman Engine")).toThrow(`config: ${field} has no effect with the docker driver: podman`);
  expect(() => check("Engine")).not.toThrow();
});

test("the engine's copy of the output is bounded, whoever names its driver", () => {
  const bounds = { "max-size": "25m", "max-file": "2" };
  expect(specOf({}).HostConfig["LogConfig"]).toEqual({ Type: "json-file", Config: bounds });
  const logging = { type: "journald", config: { tag: "x" } };
  expect(specOf({}, { logging }).HostConfig["LogConfig"]).toEqual({ Type: "journald", Config: { tag: "x" } });
  const own = [{ type: "json-file", config: [{ "max-size": "1m" }] }];
  expect(specOf({ logging: own }, { logging }).HostConfig["LogConfig"]).toEqual({
    ...{ Type: "json-file", Config: { ...bounds, "max-size": "1m" } },
  });
});

test("the allocation's directories are labelled for SELinux, and no others", async () => {
  const task = await preparedTask({ config: { volumes: ["local:/x:ro", "/etc:/e"] } });
  const rules = { ...CLOSED, volumes: true, selinuxLabel: "z" };
  const { HostConfig } = containerSpec("x", new ConfigReader(task.config), task, rules, "o") as unknown as Spec;
  const { shared, local, secrets } = task.directories;
  expect(HostConfig["Binds"]).toEqual([
    ...[`${shared}:/alloc:z`, `${local}:/local:z`, `${secrets}:/secrets:z`],
    ...[`${local}:/x:ro,z`, "/etc:/e"],
  ]);
});

test("labels that tell whose a container is are those that the node names", () => {
  const { Labels } = specOf({}, { labels: ["task*"] });
  expect(Object.keys(Labels).sort()).toEqual([
    ...["com.hashicorp.nomad.alloc_id", "com.hashicorp.nomad.task_group_name", "com.hashicorp.nomad.task_name"],
    "steppe.owner",
  ]);
});

test.each([
  [{ colour: "red" }, "colour is not a field of the docker driver"],
  [{ mount: [{ volume_options: [{ nocopy: true }] }] }, "mount.volume_options.nocopy is not a field"],
  [{ isolation: "hyperv" }, "isolation has no effect with the docker driver"],
  [{ logging: [{ config: "x" }] }, "logging.config must be an object of strings"],
  [{ oom_score_adj: -5 }, "oom_score_adj must be a number from 0 to 1000"],
])("%j is refused by name", (config, message) => {
  expect(() => specOf(config)).toThrow(message);
});

test("a task's own ports are published, and NOMAD_PORT follows port_map", () => {
  const ports = [
    { label: "my-db", hostPort: 20001, isOwn: true },
    { label: "admin", hostPort: 20002, isOwn: true },
    { label: "of-group", hostPort: 20003 },
  ].map((port) => ({ hostIP: "127.0.0.1", to: 0, ...port }));
  const env = { NOMAD_PORT_my_db: "20001", NOMAD_PORT_admin: "20002" };
  const specWith = (config: Record<string, unknown>) =>
    containerSpec("x", new ConfigReader(config), taskConfig("/srv", { config, ports, env }), CLOSED, "o");
  const { Env, HostConfig } = specWith({ port_map: [{ "my-db": 6379 }] });
  expect(Env).toEqual(["NOMAD_PORT_my_db=6379", "NOMAD_PORT_admin=20002"]);
  expect(Object.keys(HostConfig.PortBindings)).toEqual(["6379/tcp", "6379/udp", "20002/tcp", "20002/udp"]);
  expect(specWith({ network_mode: "none" }).HostConfig.PortBindings).toEqual({});
});
