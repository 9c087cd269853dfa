import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmod, chown, readFile, writeFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { Engines, missingForEngines } from "../../../../test/support/containers/engines.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { until } from "../../../../test/support/until.js";
import { withGpus } from "../../src/container/container-gpus.js";
import { createDockerDriver } from "../../src/docker/index.js";
import { Engine } from "../../src/engine/engine.js";
import { createPodmanDriver } from "../../src/podman/index.js";
import { admitServiceUser } from "../../src/podman/rootless.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories } from "../fixtures.js";

/** The fields that are not simply those of the docker driver, a command that shows their effect, and its output. */
const EFFECTS: readonly (readonly [config: object, command: string, shown: string])[] = [
  [{ working_dir: "/tmp" }, "pwd", "/tmp"],
  [{ devices: ["/dev/zero:/dev/nil:r"] }, "head -c 3 /dev/nil | wc -c", "3"],
  [{ tmpfs: ["/scratch", "/small:size=1m"] }, "grep -c -E '/scratch tmpfs|/small tmpfs.*size=1024k' /proc/mounts", "2"],
  [{ shm_size: "2m" }, "grep -c '/dev/shm.*size=2048k' /proc/mounts", "1"],
  [
    { volumes: ["local:/copy:ro,noexec", "../alloc:/all"] },
    "grep -c -E ' /copy .* ro,.*noexec| /all ' /proc/mounts",
    "2",
  ],
  [{ cap_add: ["NET_ADMIN"], cap_drop: ["ALL"] }, "grep -o 'CapEff.*' /proc/self/status | tail -c 5", "1000"],
  [{ extra_hosts: ["db:10.0.0.9"] }, "grep -c '^10.0.0.9.*db' /etc/hosts", "1"],
  [{ init: true, init_path: "/usr/bin/catatonit" }, "cat /proc/1/comm", "podman-init"],
  [{ logging: [{ driver: "nomad" }] }, "grep -o 'nameserver.*' /etc/resolv.conf", "nameserver 192.0.2.53"],
];

unlessMissing(missingForEngines).describe("the podman driver", () => {
  const engines = new Engines();
  const common = { enabled: true, owner: `test-${process.pid}`, clock: systemClock, logger: quietLogger };
  beforeAll(() => engines.start());
  afterAll(async () => {
    await engines.stop();
    await removeTemporaryDirectories();
  });

  function driver(settings: object = {}) {
    const config = { socket_path: engines.endpoint("podman"), ...settings };
    return createPodmanDriver({ ...common, config: { plugin: { "nomad-driver-podman": { config } } } });
  }

  function taskOf(config: object, overrides: object = {}) {
    const image = { image: `docker://${engines.image}`, auth: [engines.credentials], network_mode: "host" };
    return preparedTask({ allocationId: random.uuid(), config: { ...image, ...config }, ...overrides });
  }

  async function outputOf(podman, task): Promise<string> {
    const handle = await podman.start(task);
    expect(await handle.wait()).toMatchObject({ exitCode: 0 });
    await handle.dispose();
    return (await readFile(task.logs.stdoutPath, "utf8")).trim();
  }

  test.each(["podman", "docker"])("%s pulls ahead with a task's timeout and its own login", async (name) => {
    const config = { plugin: { docker: { config: { endpoint: engines.endpoint("docker") } } } };
    const puller = name === "podman" ? driver() : createDockerDriver({ ...common, config });
    const Login = { Username: engines.credentials.username, Password: engines.credentials.password };
    const wanted = {
      Image: engines.image,
      Digests: [],
      Policy: "always",
      Namespace: "default",
      IsOwnLogin: true,
      Login,
    };
    const pull = (more = {}) => puller.pullImage({ ...wanted, ...more }, new AbortController().signal);
    expect(await pull()).toMatchObject({ IsPulled: true });
    const refused = { Login: { ...Login, Password: "expired" } };
    await expect(pull(refused)).rejects.toThrow(engines.image);
    expect(await pull({ ...refused, Policy: "missing" })).toMatchObject({ IsPulled: false });
    await expect(pull({ Config: { image_pull_timeout: "1ms" } })).rejects.toThrow("longer than 0.001s");
  });

  test("docker confirms a digest that it has although its credential helper fails", async () => {
    const settings = { endpoint: engines.endpoint("docker"), auth: [{ helper: "absent" }] };
    const docker = createDockerDriver({ ...common, config: { plugin: { docker: { config: settings } } } });
    const wanted = { Image: engines.image, Digests: [], Policy: "always", Namespace: "default" };
    const pull = (more = {}) => docker.pullImage({ ...wanted, ...more }, new AbortController().signal);
    const Login = { Username: engines.credentials.username, Password: engines.credentials.password };
    const { ID, Digest } = await pull({ Login, IsOwnLogin: true });
    await expect(pull()).rejects.toThrow("docker-credential-absent");
    expect(await pull({ Digests: [Digest] })).toMatchObject({ ID });
  });

  test("is offered where Podman answers, and not on Docker's engine", async () => {
    const { healthy, attributes } = await driver().fingerprint();
    expect(healthy).toBe(true);
    expect(attributes).toMatchObject({ "driver.podman.rootless": "false" });
    expect(attributes["driver.podman.version"]).toMatch(/^\d+\./);
    const other = await driver({ socket_path: engines.endpoint("docker") }).fingerprint();
    expect(other).toMatchObject({ healthy: false, description: expect.stringContaining("is not Podman") });
  });

  test("names a failed socket beside one that responds, and fails the tasks that start on it", async () => {
    const task = await taskOf({ socket: "apps" });
    const endpoint = engines.endpoint("podman");
    const target = endpoint.slice("unix://".length);
    const connections = [];
    const proxy = createServer((from) => {
      connections.push(from);
      pipeline(from, connect(target), from, () => undefined);
    });
    await once(proxy.listen(`${target}2`), "listening");
    const socket = [
      { name: "default", socket_path: endpoint },
      { name: "apps", socket_path: `${endpoint}2` },
    ];
    const podman = driver({ socket_path: undefined, socket });
    const before = await podman.fingerprint();
    proxy.close();
    for (const connection of connections) connection.destroy();
    expect(before.attributes["driver.podman.failed_sockets"]).toBeUndefined();
    expect(await podman.fingerprint()).toMatchObject({
      healthy: true,
      attributes: { "driver.podman.failed_sockets": "apps" },
    });
    await expect(podman.start(task)).rejects.toMatchObject({ code: "containerFailed", recoverable: true });
  });

  test("reports a registry's refusal, without the password", async () => {
    const task = await taskOf({
      auth: [{ username: "anna", password: "hunter2", tls_verify: false }],
      force_pull: true,
    });
    const error = await driver()
      .start(task)
      .catch((thrown) => thrown);
    expect(error).toMatchObject({ recoverable: true, message: expect.stringContaining("Failed to pull") });
    expect(error.message).not.toContain("hunter2");
  });

  test("gives each field its effect", async () => {
    const script = EFFECTS.map(([, command]) => `echo "$(${command})"`).join("\n");
    const fields = Object.assign({ entrypoint: "/bin/sh", args: ["-c", script] }, ...EFFECTS.map(([config]) => config));
    const task = await taskOf(fields, { dns: { servers: ["192.0.2.53"], searches: [], options: [] } });
    const podman = driver({ allow_privileged: true, allow_caps: ["all"], volumes: [{ enabled: true }] });
    expect((await outputOf(podman, task)).split("\n")).toEqual(EFFECTS.map(([, , shown]) => shown));
  });

  test("passes a GPU as its device files, and from version 5.4 as a CDI device", async () => {
    // Any device that a container does not have by default stands in for a card.
    const gpus = { ids: ["GPU-a"], deviceFiles: ["/dev/kmsg"] };
    const task = await taskOf({ command: "stat", args: ["-c", "%F", "/dev/kmsg"] }, { gpus });
    const version = await new Engine(engines.endpoint("podman")).version();
    const spec = { Tty: false, HostConfig: { Binds: [], Devices: [] } };
    expect(withGpus(spec, task, { ...version, Version: "5.4.0" }, {}).HostConfig).toEqual({
      ...spec.HostConfig,
      DeviceRequests: [{ Driver: "cdi", DeviceIDs: ["nvidia.com/gpu=GPU-a"] }],
    });
    if (withGpus(spec, task, version, {}).HostConfig.DeviceRequests)
      await expect(driver().start(task)).rejects.toThrow("nvidia.com/gpu=GPU-a");
    else expect(await outputOf(driver(), task)).toBe("character special file");
  });

  test("finds an image by its short name, and loads one from an archive of the task", async () => {
    const echo = { command: "echo", args: ["found"] };
    const name = `steppe-short-${process.pid}`;
    const podman = (...args: string[]) => execFileSync("podman", args, { maxBuffer: 2 ** 26, stdio: "pipe" });
    await outputOf(driver(), await taskOf(echo));
    podman("tag", engines.image, `localhost/${name}`);
    try {
      expect(await outputOf(driver(), await taskOf({ ...echo, image: name }))).toBe("found");
      const task = await taskOf({ ...echo, image: "oci-archive:/local/image.tar" });
      await writeFile(`${task.directories.local}/image.tar`, podman("save", "--format=oci-archive", name));
      podman("rmi", name);
      expect(await outputOf(driver(), task)).toBe("found");
      expect(() => podman("image", "exists", name)).toThrow();
    } finally {
      podman("rmi", "--ignore", name);
    }
  });

  /** Writes an archive with the name of the registry's image, and another variable TEAM. */
  async function writeArchive(engine: Engine, task, compression: string): Promise<void> {
    const { tmp: cwd, local } = task.directories;
    const input = await buffer(await engine.stream({ path: `/images/${encodeURIComponent(engines.image)}/get` }));
    execFileSync("tar", ["-x"], { cwd, input });
    const [manifest] = JSON.parse(await readFile(`${cwd}/manifest.json`, "utf8"));
    const config = JSON.parse(await readFile(`${cwd}/${manifest.Config}`, "utf8"));
    await writeFile(`${cwd}/config.json`, JSON.stringify({ ...config, config: { Env: ["TEAM=a"] } }));
    // Engines read the names under both keys.
    const changed = { ...manifest, Config: "config.json", repotags: manifest.RepoTags };
    await writeFile(`${cwd}/manifest.json`, JSON.stringify([changed]));
    execFileSync("tar", ["-cf", `${local}/a.tar`, compression, "."], { cwd });
  }

  test("loads an archive ahead, for its namespace, and changes no name", async () => {
    const engine = new Engine(engines.endpoint("podman"));
    const idOf = async (image: string) => (await engine.json({ path: `/images/${encodeURIComponent(image)}/json` })).Id;
    const puller = driver();
    await outputOf(puller, await taskOf({ command: "true" }));
    const original = await idOf(engines.image);
    const task = await taskOf({});
    const wanted = { Image: "docker-archive:local/a.tar", Digests: [], Policy: "missing", Namespace: "a" };
    const download = { ...task, fetch: () => writeArchive(engine, task, "--gzip") };
    const { ID } = await puller.pullImage(wanted, new AbortController().signal, download);
    try {
      expect([await idOf(engines.image), await idOf(ID)]).toEqual([original, expect.not.stringContaining(original)]);
      const show = { image: ID, command: "sh", args: ["-c", "echo $TEAM"] };
      expect(await outputOf(puller, await taskOf(show, { namespace: "a" }))).toBe("a");
      await expect(puller.start(await taskOf(show, { namespace: "b" }))).rejects.toThrow("namespace");
    } finally {
      await engine.json({ method: "DELETE", path: `/images/${ID}` });
    }
  });

  test.each([
    ["podman", "podman", "--no-auto-compress"],
    ["docker", "podman", "--gzip"],
    ["docker", "docker", "--xz"],
  ] as const)(
    "the names in an archive of the %s driver on %s apply only to its allocation",
    async (name, on, compression) => {
      const engine = new Engine(engines.endpoint(on));
      const newDriver = (gc = {}) => {
        const config = { plugin: { docker: { config: { endpoint: engine.endpoint, gc: [gc] } } } };
        return name === "podman" ? driver() : createDockerDriver({ ...common, config });
      };
      const show = { command: "sh", args: ["-c", "echo ${TEAM:-b}"] };
      const inspect = (image: string) => engine.json({ path: `/images/${encodeURIComponent(image)}/json` });
      expect(await outputOf(newDriver(), await taskOf(show))).toBe("b");
      const { Id: original } = await inspect(engines.image);

      const task = await taskOf({
        ...show,
        ...(name === "podman" ? { image: "docker-archive:local/a.tar" } : { load: "a.tar" }),
      });
      await writeArchive(engine, task, compression);
      const handle = await newDriver().start(task);
      await handle.wait();
      const { Image: loaded } = await engine.json({ path: `/containers/t-${task.allocationId}/json` });
      try {
        expect(await inspect(engines.image)).toMatchObject({ Id: original });
        expect(await inspect(loaded)).toMatchObject({ RepoTags: [], Config: { Env: ["TEAM=a"] } });
        const sibling = await taskOf(show, { stateDirectory: `${task.stateDirectory}-sibling` });
        expect(await outputOf(newDriver(), sibling)).toBe("a");
        if (name === "podman") return;
        // The next agent cleans up the loaded image, and not the one that has its name.
        const recovered = await newDriver({ image: true, image_delay: "1ms" }).recover(undefined, task);
        await recovered.wait();
        await recovered.dispose();
        await until(async () => !(await inspect(loaded).catch(() => false)), "the removal of the loaded image");
        expect(await inspect(engines.image)).toMatchObject({ Id: original });
      } finally {
        await handle.dispose();
        await engine.json({ method: "DELETE", path: `/images/${loaded}` }).catch(() => undefined);
      }
    },
  );

  test("lets the user of a rootless service reach a task's directories, but not change them", async () => {
    const { directories } = await preparedTask();
    const socket = `${directories.shared}/podman.sock`;
    await writeFile(socket, "");
    await chown(socket, 65_534, 65_534);
    await chmod(directories.task, 0o700);
    await admitServiceUser(`unix://${socket}`, directories);
    const asService = (...command: string[]) => spawnSync("test", command, { uid: 65_534, gid: 65_534 }).status === 0;
    expect([asService("-d", directories.local), asService("-w", directories.task)]).toEqual([true, false]);
  });

  test("the docker driver warns if Nomad has containers on its engine", async () => {
    await outputOf(driver(), await taskOf({ command: "true" }));
    const warnings: string[] = [];
    const logger = { ...quietLogger, warn: (message: string) => void warnings.push(message) };
    const endpoint = engines.endpoint("podman");
    const docker = createDockerDriver({ ...common, logger, config: { plugin: { docker: { config: { endpoint } } } } });
    const engine = new Engine(endpoint);
    const Labels = { "com.hashicorp.nomad.alloc_id": "theirs" };
    const body = {
      Image: engines.image,
      Cmd: ["sleep", "600"],
      StopSignal: "SIGKILL",
      Labels,
      HostConfig: { NetworkMode: "none" },
    };
    const { Id: id } = await engine.json({ method: "POST", path: "/containers/create", body });
    try {
      await docker.sweep(() => false);
      expect(warnings).toEqual([]);
      await engine.json({ method: "POST", path: `/containers/${id}/start` });
      await docker.sweep(() => false);
      expect(warnings).toEqual([expect.stringContaining("dangling_containers { enabled = false }")]);
    } finally {
      await engine.json({ method: "DELETE", path: `/containers/${id}?force=1` });
    }
  });
});
