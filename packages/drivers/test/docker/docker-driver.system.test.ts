import { readFile, rename, symlink, writeFile } from "node:fs/promises";
import type * as http from "node:http";
import * as path from "node:path";

import { afterAll, afterEach, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { create } from "tar";

import { DEFAULT_CAPABILITIES } from "../../src/config/capabilities.js";
import { DockerDriver, type DockerOptions } from "../../src/docker/docker-driver.js";
import { Engine } from "../../src/engine/engine.js";
import { credentialsFromFile } from "../../src/container/registry-credentials.js";
import type { ExecProcess, TaskConfig, TaskHandle } from "../../src/contract/driver.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";
import { findEngine, IMAGE } from "./engine-socket.js";
import { closeStandIns, type StandInRequest, startStandIn } from "./engine-stand-in.js";
import { until } from "../../../../test/support/until.js";
import { unlessMissing } from "../../../../test/support/prerequisite.js";
import { freePorts } from "../../../../test/support/ports.js";

const found = await findEngine();
const endpoint = "endpoint" in found ? found.endpoint : "";
const options: DockerOptions = {
  enabled: true,
  endpoints: [endpoint],
  rules: { privileged: false, volumes: false, capabilities: DEFAULT_CAPABILITIES, labels: ["*"] },
  authFile: "",
  pullTimeoutMs: 60_000,
  infraImage: "",
  infraPullTimeoutMs: 60_000,
  owner: `test-${process.pid}`,
  clock: systemClock,
  logger: quietLogger,
};
const newDriver = (more: Partial<DockerOptions> = {}): DockerDriver => new DockerDriver({ ...options, ...more });
const driver = newDriver();

async function prepare(script: string, overrides: Partial<TaskConfig> = {}): Promise<TaskConfig> {
  const { config, ...rest } = overrides;
  return await preparedTask({
    allocationId: random.uuid(),
    config: { image: IMAGE, command: "sh", args: ["-c", script], ...config },
    ...rest,
  });
}

const output = (task: TaskConfig, stream: "out" | "err" = "out"): Promise<string> =>
  readFile(path.join(path.dirname(task.taskDirectory), stream), "utf8").catch(() => "");

async function textOf(process: ExecProcess): Promise<string> {
  let text = "";
  for await (const chunk of process.stdout) text += String(chunk);
  return text;
}

afterEach(removeTemporaryDirectories);
afterAll(async () => {
  if (endpoint !== "") await driver.sweep(() => false);
});

const withEngine = unlessMissing("missing" in found ? found.missing : undefined).describe;

withEngine("a container engine", () => {
  test("is told of in the node's attributes", async () => {
    const { detected, healthy, attributes } = await driver.fingerprint();
    expect({ detected, healthy }).toEqual({ detected: true, healthy: true });
    expect(attributes).toMatchObject({ "driver.docker": "true", "driver.docker.os_type": "linux" });
    expect(attributes["driver.docker.version"]).toMatch(/^\d+\.\d+/);
  });

  test("a task's output, its directories, its environment, its limits and its end", async () => {
    const volume = (await preparedTask()).directories.local;
    await writeFile(path.join(volume, "kept"), "of the node");
    const script =
      "echo out $FOO; echo err >&2; cat /local/file /volume/kept; echo shared >/alloc/made; touch /volume/no; id -u; " +
      "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null; exit 7";
    const task = await prepare(script, {
      env: { FOO: "a b" },
      config: { labels: [{ team: "x" }], cap_drop: ["mknod"], hostname: "box" },
      mounts: [{ hostPath: volume, taskPath: "/volume", readOnly: true }],
    });
    await writeFile(path.join(task.directories.local, "file"), "local ");
    const handle = await driver.start(task);
    expect(await handle.wait()).toMatchObject({ exitCode: 7, signal: 0, oomKilled: false });
    expect(await output(task)).toBe(`out a b\nlocal of the node0\n${64 * 2 ** 20}\n`);
    expect(await output(task, "err")).toContain("err\n");
    expect(await readFile(path.join(task.directories.shared, "made"), "utf8")).toBe("shared\n");
    const engine = new Engine(endpoint);
    const id = String(handle.state["containerId"]);
    const { Config } = await engine.json<{ Config: { Labels: object } }>({ path: `/containers/${id}/json` });
    expect(Config.Labels).toMatchObject({
      team: "x",
      "com.hashicorp.nomad.alloc_id": task.allocationId,
      "com.hashicorp.nomad.job_id": "web",
    });
    await handle.dispose?.();
    await expect(engine.json({ path: `/containers/${id}/json` })).rejects.toMatchObject({ engineStatus: 404 });
  });

  test("a signal reaches it; one that it does not heed is followed by SIGKILL", async () => {
    const trapping = await prepare("trap 'echo got; exit 3' USR1; echo ready; while :; do sleep 0.1; done");
    const first = await driver.start(trapping);
    await until(async () => (await output(trapping)).includes("ready"), "its first output");
    await first.signal("SIGUSR1");
    expect(await first.wait()).toMatchObject({ exitCode: 3 });
    expect(await output(trapping)).toBe("ready\ngot\n");
    await expect(first.signal("SIGUSR1")).rejects.toMatchObject({ code: "taskNotRunning" });
    await first.dispose?.();
    const deaf = await prepare("trap '' TERM; echo ready; while :; do sleep 0.1; done");
    const second = await driver.start(deaf);
    await until(async () => (await output(deaf)).includes("ready"), "its first output");
    await second.kill("SIGTERM", 300);
    expect(await second.wait()).toMatchObject({ exitCode: 137, signal: 9 });
    await second.dispose?.();
  });

  test("its port answers on the node's, and at its own address; its use is measured; commands run in it, with and without a terminal", async () => {
    const port = await freePorts();
    const server = 'require("http").createServer((_, r) => r.end(process.env.WHO)).listen(8080)';
    const task = await prepare("", {
      config: { command: "node", args: ["-e", server], ports: ["web"] },
      env: { WHO: "it is me" },
      ports: [{ label: "web", hostIP: "127.0.0.1", hostPort: port, to: 8080 }],
    });
    const handle = await driver.start(task);
    try {
      const url = `http://127.0.0.1:${port}/`;
      expect(
        await until(
          () =>
            fetch(url)
              .then((answer) => answer.text())
              .catch(() => ""),
          "its answer",
        ),
      ).toBe("it is me");
      expect(await (await fetch(`http://${handle.address}:8080/`)).text()).toBe("it is me");
      expect((await handle.usage())?.memory.rssBytes).toBeGreaterThan(2 ** 20);
      const plain = await handle.exec?.({
        command: ["sh", "-c", "read x; echo got $x; echo oops >&2; exit 5"],
        tty: false,
      });
      plain?.stdin.write("word\n");
      expect(await textOf(plain as ExecProcess)).toBe("got word\n");
      expect(await plain?.exited).toBe(5);
      const terminal = await handle.exec?.({ command: ["sh", "-c", "sleep 1; stty size; test -t 0"], tty: true });
      await terminal?.resize({ height: 31, width: 97 });
      expect(await textOf(terminal as ExecProcess)).toContain("31 97");
      expect(await terminal?.exited).toBe(0);
      // As from cron: the input ends before the command has written anything.
      const unattended = await handle.exec?.({ command: ["sh", "-c", "cat >/dev/null; echo dump; exit 4"], tty: true });
      unattended?.stdin.end("unfinished line");
      expect(await textOf(unattended as ExecProcess)).toContain("dump");
      expect(await unattended?.exited).toBe(4);
    } finally {
      await handle.kill("SIGKILL", 1_000);
      await handle.dispose?.();
    }
  });

  test("an agent that was away finds it again: all output once, and its exit code", async () => {
    const task = await prepare("for i in 1 2 3 4 5 6 7 8; do echo $i; sleep 0.25; done; exit 9");
    const handle = await driver.start(task);
    await until(async () => (await output(task)).includes("3\n"), "some output");
    await handle.detach();
    const again = await newDriver().recover(handle.state, task);
    expect(again?.state).toEqual(handle.state);
    expect(await again?.wait()).toMatchObject({ exitCode: 9 });
    expect(await output(task)).toBe("1\n2\n3\n4\n5\n6\n7\n8\n");
    expect(await again?.isRunning?.()).toBe(false);
    // Nobody had saved its id: it is found by its name, though it has ended.
    await again?.detach();
    const third = await newDriver().recover(undefined, task);
    expect(await third?.wait()).toMatchObject({ exitCode: 9 });
    expect((await third?.wait())?.exitedAtMs).toBeGreaterThan(third?.startedAtMs ?? Infinity);
    await third?.dispose?.();
    expect(await newDriver().recover(undefined, task)).toBeUndefined();
    expect(await newDriver().recover(handle.state, task)).toBeUndefined();
  });

  test("what is left of allocations that are gone is swept away, and only that", async () => {
    const [gone, kept] = [await prepare("sleep 600"), await prepare("sleep 600")];
    const handles = [await driver.start(gone), await driver.start(kept)];
    await driver.sweep((id) => id === kept.allocationId);
    expect(await handles[0]?.wait()).toMatchObject({ exitCode: 137 });
    const engine = new Engine(endpoint);
    await engine.json({ path: `/containers/${String(handles[1]?.state["containerId"])}/json` });
    await handles[1]?.dispose?.();
  });

  test("what a job may not have, or has wrong, is said before anything is started", async () => {
    const failing = async (config: Record<string, unknown>): Promise<TaskHandle> =>
      driver.start(await prepare("true", { config }));
    await expect(failing({ privileged: true })).rejects.toMatchObject({ code: "notAllowed" });
    await expect(failing({ cap_add: ["sys_admin"] })).rejects.toMatchObject({ code: "notAllowed" });
    await expect(failing({ volumes: ["/etc:/host-etc"] })).rejects.toMatchObject({ code: "notAllowed" });
    await expect(failing({ volumes: ["../../x:/x"] })).rejects.toMatchObject({ code: "escapesDirectory" });
    const linked = await prepare("true", { config: { volumes: ["local/link:/host-etc"] } });
    await symlink("/etc", path.join(linked.directories.local, "link"));
    await expect(driver.start(linked)).rejects.toMatchObject({ code: "escapesDirectory" });
    await expect(failing({ colour: "red" })).rejects.toThrow("colour is not a field of the docker driver");
    await expect(failing({ ports: ["nope"] })).rejects.toMatchObject({ code: "badConfig" });
    await expect(failing({ image: "" })).rejects.toMatchObject({ code: "imageMissing" });
    await expect(failing({ command: "/no/such/program" })).rejects.toMatchObject({ recoverable: true });
  });
});

describe("without an engine", () => {
  test("the node says so", async () => {
    const absent = newDriver({ endpoints: ["unix:///no/such.sock"] });
    const { detected, healthy, description } = await absent.fingerprint();
    expect({ detected, healthy }).toEqual({ detected: false, healthy: false });
    expect(description).toContain("/no/such.sock");
    expect(await newDriver({ enabled: false }).fingerprint()).toMatchObject({ description: "disabled" });
  });
});

/** Only the routes of a pull: a registry, and so a real pull, is not in reach of every machine. */
describe("pulling an image", () => {
  afterEach(closeStandIns);

  async function engineStub(pull: (request: StandInRequest, response: http.ServerResponse) => void): Promise<string> {
    let there = false;
    return await startStandIn((request, response) => {
      if (request.path === "/images/create") {
        there = true;
        return pull(request, response);
      }
      if (request.path === "/images/json") return response.end("[]");
      if (request.path.startsWith("/images/")) return response.writeHead(there ? 200 : 404).end('{"Id": "sha256:1"}');
      response.writeHead(500).end('{"message": "as far as this goes"}');
    });
  }

  /** As engines decode it: Go's decoder takes no text without its padding. */
  function decodeCredentials({ headers }: StandInRequest): unknown {
    const text = String(headers["x-registry-auth"]);
    expect(text).toMatch(/^[\w-]+={0,2}$/);
    expect(text.length % 4).toBe(0);
    return JSON.parse(Buffer.from(text, "base64url").toString());
  }

  test.each(["me", "you", "them"])("shows the registry's credentials, and tells how it gets on", async (username) => {
    let query = new URLSearchParams();
    let shown: unknown;
    const stub = await engineStub((request, response) => {
      query = request.query;
      shown = decodeCredentials(request);
      response.write('{"status": "Downloading", "id": "a", "progressDetail": {"current": 1, "total": 2}}\n');
      response.end('{"status": "Pull complete", "id": "a", "progressDetail": {}}\n');
    });
    const told: string[] = [];
    const auth = [{ username, password: "secret", server_address: "registry.example" }];
    const task = await prepare("", {
      config: { image: "registry.example:5000/team/app:1.2", auth },
      notify: (message) => told.push(message),
    });
    await expect(newDriver({ endpoints: [stub] }).start(task)).rejects.toThrow("as far as this goes");
    expect(Object.fromEntries(query)).toEqual({ fromImage: "registry.example:5000/team/app", tag: "1.2" });
    expect(shown).toMatchObject({ username, password: "secret", serveraddress: "registry.example" });
    expect(told).toEqual(["Downloading image"]);
  });

  test("loads archives of the task's own directory, and not where a link leads", async () => {
    const stub = await startStandIn((request, response) =>
      request.path === "/images/json"
        ? response.end("[]")
        : response.writeHead(500).end(`{"message": "${request.path}"}`),
    );
    const task = await prepare("", { config: { image: "app:1", load: "linked.tar" } });
    const archive = path.join(task.directories.secrets, "archive.tar");
    await writeFile(path.join(task.directories.tmp, "manifest.json"), "[{}]");
    await create({ file: archive, cwd: task.directories.tmp }, ["manifest.json"]);
    await symlink(archive, path.join(task.directories.local, "linked.tar"));
    const start = () => newDriver({ endpoints: [stub] }).start(task);
    await expect(start()).rejects.toMatchObject({ code: "escapesDirectory" });
    await rename(archive, path.join(task.directories.local, "linked.tar"));
    await expect(start()).rejects.toThrow("/images/load");
  });

  test("shows none where there are none: podman refuses an empty header", async () => {
    let headers: http.IncomingHttpHeaders = {};
    const stub = await engineStub((request, response) => {
      ({ headers } = request);
      response.end();
    });
    const task = await prepare("", { config: { image: "app:1" } });
    await expect(newDriver({ endpoints: [stub] }).start(task)).rejects.toThrow("as far as this goes");
    expect(headers).not.toHaveProperty("x-registry-auth");
  });

  /** The entries are those that docs.docker.com, "docker login", describes. */
  test.each([
    ["in the file", "plain.example", { username: "you", password: "pa:ss" }],
    ["an identity token in the file", "token.example", { username: "0", password: "", identitytoken: "T" }],
    ["kept by a program for this registry", "helped.example", { username: "helper-one", password: "helped.example" }],
    ["kept by the program for all", "stored.example", { username: "helper-all", password: "stored.example" }],
  ])("takes credentials from docker login's file: %s", async (_name, registry, expected) => {
    let shown: unknown;
    const stub = await engineStub((request, response) => {
      shown = decodeCredentials(request);
      response.end();
    });
    const task = await prepare("", { config: { image: `${registry}/app:1` } });
    const directory = task.directories.local;
    for (const name of ["one", "all"]) {
      const script = `#!/bin/sh\nread -r server\nprintf '{"Username":"helper-${name}","Secret":"%s"}' "$server"\n`;
      await writeFile(path.join(directory, `docker-credential-${name}`), script, { mode: 0o755 });
    }
    const encoded = (text: string): string => Buffer.from(text).toString("base64");
    const auths = {
      "https://plain.example/v1/": { auth: encoded("you:pa:ss") },
      "token.example": { auth: encoded("0:"), identitytoken: "T" },
      "stored.example": {},
    };
    const authFile = path.join(directory, "config.json");
    const login = { auths, credHelpers: { "helped.example": "one" }, credsStore: "all" };
    await writeFile(authFile, JSON.stringify(login), { mode: 0o600 });
    const { PATH: before } = process.env;
    process.env["PATH"] = `${directory}:${before}`;
    try {
      await expect(newDriver({ endpoints: [stub], authFile }).start(task)).rejects.toThrow("as far as this goes");
    } finally {
      process.env["PATH"] = before;
    }
    expect(shown).toMatchObject(expected);
  });

  test.each([
    ["the longest entry that fits an image, as Podman writes them", "r.example/team/app:1", "team"],
    ["not the entry of another part of the registry", "r.example/teams/app:1", "all"],
    ["Docker Hub by any of its names", "nginx:1", "hub"],
    ["Docker Hub, named", "docker.io/library/nginx:1", "hub"],
    ["a registry's port is a part of its name", "r.example:5000/app", undefined],
  ])("entries of docker login's file: %s", async (_name, image, username) => {
    const entry = (name: string): object => ({ auth: Buffer.from(`${name}:x`).toString("base64") });
    const entries = {
      "https://r.example/v2/": entry("all"),
      "r.example/team": entry("team"),
      "docker.io": entry("hub"),
    };
    const directory = await temporaryDirectory();
    for (const [name, login] of Object.entries({ new: { auths: entries }, old: entries })) {
      await writeFile(path.join(directory, name), JSON.stringify(login));
      expect((await credentialsFromFile(path.join(directory, name), image))?.username).toBe(username);
    }
  });

  test("docker login's file is read as Windows saves it, and what is wrong in it has a place and no secrets", async () => {
    const file = path.join(await temporaryDirectory(), "config.json");
    const text = '{"auths": {"r.example": {"username": "é", "password": "hidden"}}}';
    for (const encoding of ["utf8", "utf16le"] as const) {
      await writeFile(file, `\uFEFF${text}\r\n`, encoding);
      expect(await credentialsFromFile(file, "r.example/app")).toMatchObject({ username: "é", password: "hidden" });
    }
    await writeFile(file, text, "latin1");
    await expect(credentialsFromFile(file, "r.example/app")).rejects.toThrow(`${file}:1,39: this byte is not UTF-8`);
    await writeFile(file, text.replace("}}}", "},}}"));
    await expect(credentialsFromFile(file, "r.example/app")).rejects.toThrow(
      `Failed to pull \`r.example/app\`: ${file}:1,65: this is not valid JSON: "}" is not allowed here`,
    );
  });

  test("a failure is told and may be tried again; a task that is no longer wanted does not wait", async () => {
    const failing = await engineStub((_request, response) =>
      response.end('{"errorDetail": {"message": "manifest unknown"}}\n'),
    );
    const task = await prepare("", { config: { image: "app:1" } });
    await expect(newDriver({ endpoints: [failing] }).start(task)).rejects.toMatchObject({
      message: "Failed to pull `app:1`: manifest unknown",
      recoverable: true,
    });
    const newSilent = (): Promise<string> => engineStub((_request, response) => response.write("\n"));
    const impatient = newDriver({ endpoints: [await newSilent()], pullActivityTimeoutMs: 50 });
    await expect(impatient.start(task)).rejects.toThrow("has not reported any progress for 0.05s");
    const abort = new AbortController();
    const waiting = newDriver({ endpoints: [await newSilent()], pullTimeoutMs: 2_000 }).start({
      ...task,
      abort: abort.signal,
    });
    abort.abort();
    await expect(waiting).rejects.toMatchObject({ code: "imageFailed" });
  });
});
