import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, readlinkSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";
import { WebSocket } from "ws";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

/** A server and two nodes: whatever is asked of one agent is answered by the node that it is about. */
const PLAN: AgentPlan[] = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
  { name: "b", region: "global", role: "client" },
];
// Later errors (a shell tells of its child that the signal ended) stay out of what is compared.
const SCRIPT = `echo hello; echo oops >&2; exec 2>/dev/null; trap 'echo got USR1' USR1; while true; do sleep 0.1; done`;

let cluster: Processes;
let alloc: { ID: string; NodeName: string; NodeID: string };
let directory: string;
/** The agent that does not run the allocation. */
let other: string;

beforeAll(async () => {
  cluster = await Processes.layOut(PLAN);
  cluster.startAll();
  await cluster.waitForLeader("global");
  await cluster.waitForNodes("s", 2);
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sh", args: ["-c", SCRIPT] },
    Env: { GREETING: "good day" },
    Actions: [{ Name: "greet", Command: "/bin/sh", Args: ["-c", 'echo "${GREETING}, $0"; exit 4', "${NOMAD_JOB_ID}"] }],
    Resources: { CPU: 50, MemoryMB: 32 },
  };
  const Job = { ID: "web", Name: "web", Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Tasks: [task] }] };
  await until(() => cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } }), "an accepted job");
  alloc = await until(async () => {
    const rows = await cluster.json<(typeof alloc & { ClientStatus: string })[]>("s", "/v1/job/web/allocations");
    return rows.find((row) => row.ClientStatus === "running");
  }, "a running allocation");
  directory = join(cluster.agent(alloc.NodeName).dataDir, "alloc", alloc.ID);
  other = alloc.NodeName === "a" ? "b" : "a";
  const log = join(directory, "alloc/logs/t.stdout.0");
  await until(() => Promise.resolve(readFileSync(log, "utf8") === "hello\n"), "the first line");
});

afterAll(() => cluster.dispose());

test("metrics: the leader's queues and jobs, the node's machine and tasks", async () => {
  const metrics = async (name: string) => (await cluster.request(name, "/v1/metrics?format=prometheus")).text;
  expect(await metrics("s")).toMatch(/^nomad_nomad_job_status_running\{host="[^"]+"\} 1$/m);
  expect(await metrics("s")).toMatch(/^nomad_nomad_broker_total_ready\{/m);
  const node = await metrics(alloc.NodeName);
  expect(node).toMatch(/^nomad_client_allocated_memory\{[^}]*node_pool="default"[^}]*\} 32$/m);
  expect(node).toMatch(/^nomad_client_tasks_running\{[^}]*\} 1$/m);
  expect(node).toMatch(new RegExp(`^nomad_client_allocs_memory_rss\\{[^}]*alloc_id="${alloc.ID}"[^}]*\\} [1-9]`, "m"));
  expect(await metrics(other)).not.toContain("nomad_client_allocs_memory_rss{");
});

test("an agent that is a client only is told further servers, and no other agent is", async () => {
  const further = "127.0.0.1:9";
  const servers = (name: string) => cluster.json<string[]>(name, "/v1/agent/servers");
  expect(await servers(other)).not.toContain(further);
  const answer = await cluster.request(other, `/v1/agent/servers?address=${further}`, { method: "PUT" });
  expect([answer.status, answer.text]).toEqual([200, ""]);
  expect(await servers(other)).toContain(further);
  expect(await servers(alloc.NodeName)).not.toContain(further);
  const nothing = await cluster.request(other, "/v1/agent/servers", { method: "PUT" });
  expect(nothing.status).toBe(400);
});

describe.each(["its node", "the other node", "a server"])("asked of %s", (where) => {
  const agent = (): string => (where === "a server" ? "s" : where === "its node" ? alloc.NodeName : other);
  const get = (path: string) => cluster.request(agent(), path);
  const fs = (operation: string, query: string) => get(`/v1/client/fs/${operation}/${alloc.ID}?${query}`);

  test("directories and files", async () => {
    const list = JSON.parse((await fs("ls", "path=/")).text) as { Name: string; IsDir: boolean; FileMode: string }[];
    expect(list.map(({ Name, IsDir }) => [Name, IsDir])).toEqual([
      ["alloc", true],
      ["t", true],
    ]);
    expect(list[1]).toMatchObject({ FileMode: "drwxrwxrwx", ContentType: "" });
    const file = "path=alloc/logs/t.stderr.0";
    expect(JSON.parse((await fs("stat", file)).text)).toMatchObject({
      Name: "t.stderr.0",
      IsDir: false,
      Size: 5,
      FileMode: "-rw-r--r--",
      ContentType: "text/plain; charset=utf-8",
    });
    expect((await fs("cat", file)).text).toBe("oops\n");
    expect((await fs("readat", `${file}&offset=1&limit=3`)).text).toBe("ops");
  });

  test("a file as a stream of frames, from its end", async () => {
    const frames = await fs("stream", "path=alloc/logs/t.stderr.0&follow=false&origin=end&offset=3");
    expect(frames.text).toBe('{"Data":"cHMK","File":"alloc/logs/t.stderr.0","Offset":5}');
    expect((await fs("stream", "path=alloc/logs/t.stderr.0&follow=false&plain=true")).text).toBe("oops\n");
  });

  test("logs, in frames and plain", async () => {
    const frames = await fs("logs", "task=t&type=stderr");
    expect(frames.text).toBe('{"Data":"b29wcwo=","File":"alloc/logs/t.stderr.0","Offset":5}');
    expect(frames.headers.get("content-type")).toBe("application/json");
    expect((await fs("logs", "task=t&type=stderr&plain=true")).text).toBe("oops\n");
  });

  test.each([
    ["a directory is no file", "cat", "path=alloc", 400, 'file "alloc" is a directory'],
    ["no name", "cat", "", 400, "must provide a file name"],
    ["nothing there", "stat", "path=zz", 404, "stat zz: no such file or directory"],
    ["out of the directory", "cat", "path=../../../etc/passwd", 400, "Path escapes the alloc directory"],
    ["no task", "logs", "type=stdout", 400, "must provide task name"],
    ["no type", "logs", "task=t&type=x", 400, "must provide log type (stdout/stderr)"],
    ["another task", "logs", "task=zz&type=stdout", 400, 'unknown task name "zz"'],
    ["another operation", "zz", "", 404, "Invalid method"],
  ])("%s", async (_name, operation, query, status, text) => {
    const answer = await fs(operation, query);
    expect([answer.status, answer.text]).toEqual([status, text]);
  });

  test("an allocation that nobody knows", async () => {
    const id = "00000000-0000-0000-0000-000000000000";
    const answer = await get(`/v1/client/allocation/${id}/stats`);
    expect([answer.status, answer.text]).toEqual([404, `Unknown allocation "${id}"`]);
  });

  test("neither links nor secrets lead out", async () => {
    const secrets = join(directory, "t/secrets");
    for (const path of [secrets, join(directory, "t/private")]) mkdirSync(path, { recursive: true });
    writeFileSync(join(secrets, "token"), "secret");
    for (const [name, target] of [
      ["passwd", "/etc/passwd"],
      ["up", "../../../.."],
      ["token", "../../t/secrets/token"],
    ] as const) {
      try {
        symlinkSync(target, join(directory, "alloc/data", name));
      } catch {
        // It is there since the test was run against another agent.
      }
    }
    for (const path of ["alloc/data/passwd", "alloc/data/up/etc/passwd", "alloc/data/up"])
      expect((await fs(path.endsWith("up") ? "ls" : "cat", `path=${path}`)).status).toBeGreaterThanOrEqual(400);
    for (const path of ["t/secrets/token", "alloc/data/token", "alloc/../t/secrets/token"])
      expect((await fs("cat", `path=${path}`)).status).toBe(403);
    for (const path of ["t/secrets", "t/private"]) expect((await fs("ls", `path=${path}`)).status).toBe(403);
  });

  test("statistics of the allocation and of its node", async () => {
    const stats = JSON.parse((await get(`/v1/client/allocation/${alloc.ID}/stats`)).text) as {
      ResourceUsage: { MemoryStats: { RSS: number } };
      Tasks: Record<string, { Pids: Record<string, unknown> }>;
    };
    expect(stats.ResourceUsage.MemoryStats.RSS).toBeGreaterThan(0);
    expect(Object.keys(stats.Tasks["t"]?.Pids ?? {}).length).toBeGreaterThan(0);
    const host = JSON.parse((await get(`/v1/client/stats?node_id=${alloc.NodeID}`)).text) as {
      CPU: unknown[];
      Memory: { Total: number };
    };
    expect(host.CPU.length).toBeGreaterThan(0);
    expect(host.Memory.Total).toBeGreaterThan(0);
  });

  test("metadata of the node, which jobs then see", async () => {
    const path = `/v1/client/metadata?node_id=${alloc.NodeID}`;
    const key = where.replaceAll(" ", "_");
    const body = { Meta: { [key]: "1", gone: null } };
    const answer = await cluster.request(agent(), path, { method: "POST", body });
    expect(JSON.parse(answer.text)).toMatchObject({ Meta: { [key]: "1" }, Dynamic: { [key]: "1" } });
    expect(JSON.parse((await get(path)).text)).toMatchObject({ Meta: { [key]: "1" } });
    await until(async () => {
      const node = await cluster.json<{ Meta: Record<string, string> }>("s", `/v1/node/${alloc.NodeID}`);
      return node.Meta[key] === "1";
    }, "the servers to hear of it");
    expect((await cluster.request(agent(), path, { method: "POST", body: { Meta: { "a b": "1" } } })).status).toBe(400);
  });

  test("a signal, and output that is followed", async () => {
    const aborter = new AbortController();
    const url = `http://${cluster.agent(agent()).http}/v1/client/fs/logs/${alloc.ID}?task=t&type=stdout&follow=true&plain=true&origin=end`;
    const followed = await fetch(url, { signal: aborter.signal });
    const body = { Signal: "SIGUSR1", Task: "t" };
    const path = `/v1/client/allocation/${alloc.ID}/signal`;
    const signalled = await cluster.request(agent(), path, { method: "PUT", body });
    expect([signalled.status, signalled.text]).toEqual([200, '{"Index":0}']);
    const reader = (followed.body as ReadableStream<Uint8Array>).getReader();
    let output = "";
    while (!output.endsWith("got USR1\n")) output += Buffer.from((await reader.read()).value ?? []).toString();
    // From the end without an offset is the whole newest file.
    expect(output).toMatch(/^hello\n/);
    aborter.abort();
    const unknown = await cluster.request(agent(), path, { method: "PUT", body: { Signal: "SIGCONT", Task: "zz" } });
    expect([unknown.status, unknown.text]).toEqual([404, "Task not found"]);
    const odd = await cluster.request(agent(), path, { method: "PUT", body: { Signal: "SIGODD", Task: "t" } });
    expect(odd.status).toBe(400);
  });

  test("a command beside the task", async () => {
    const session = await exec(agent(), ["/bin/sh", "-c", 'read line; echo "$line, $GREETING"; echo no >&2; exit 3']);
    session.send({ stdin: { data: Buffer.from("you\n").toString("base64") } });
    expect(await session.ended).toEqual({ stdout: "you, good day\n", stderr: "no\n", code: 3 });
  });

  test("a command that reads to the end of its input", async () => {
    const session = await exec(agent(), ["cat"]);
    session.send({ stdin: { data: Buffer.from("one").toString("base64") } });
    session.send({ stdin: { close: true } });
    expect(await session.ended).toEqual({ stdout: "one", stderr: "", code: 0 });
  });

  test("a command in a terminal, which changes its size", async () => {
    const session = await exec(
      agent(),
      // Rows and columns are set one after the other, with a signal for each.
      ["/bin/sh", "-c", "trap 'stty size | grep 111 && exit 7' WINCH; tty; while :; do sleep 0.1; done"],
      true,
    );
    await until(() => Promise.resolve(session.output().includes("/dev/pts/")), "a terminal");
    session.send({ tty_size: { height: 33, width: 111 } });
    const { stdout, code } = await session.ended;
    expect(stdout).toContain("33 111");
    expect(code).toBe(7);
  });

  test("an action of the job, in the words of its task's environment", async () => {
    const query = new URLSearchParams({ action: "greet" });
    const session = await converse(agent(), `/v1/job/web/action?${query.toString()}`);
    expect(await session.ended).toEqual({ stdout: "good day, web\n", stderr: "", code: 4 });
    query.set("allocID", alloc.ID);
    query.set("task", "t");
    const same = await converse(agent(), `/v1/job/web/action?${query.toString()}`);
    expect((await same.ended).code).toBe(4);
  });

  test("no command without a WebSocket", async () => {
    const answer = await get(`/v1/client/allocation/${alloc.ID}/exec?task=t&command=["true"]`);
    expect([answer.status, answer.text]).toEqual([400, "websocket connection not found in context"]);
  });
});

test("actions that cannot be run, and the command line", async () => {
  const refusal = (query: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = new WebSocket(`ws://${cluster.agent("s").http}/v1/job/${query}`);
      socket.on("unexpected-response", (_request, response) => {
        response.on("data", (text: Buffer) => resolve(`${response.statusCode} ${text.toString()}`));
      });
      socket.on("open", () => reject(new Error("it runs")));
    });
  expect(await refusal("web/action?action=other")).toBe('404 job "web" has no action "other"');
  expect(await refusal("web/action?action=greet&task=u")).toBe('404 job "web" has no action "greet" in task "u"');
  expect(await refusal("none/action?action=greet")).toBe('404 Unknown job "none"');
  expect(await refusal("web/action")).toBe("400 must provide the name of an action (action)");
  const list = await cluster.json("s", "/v1/job/web/actions");
  expect(list).toMatchObject([{ Name: "greet", Command: "/bin/sh", TaskName: "t", TaskGroupName: "g" }]);
  const steppe = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
  const words = [steppe, "job", "action", `-address=http://${cluster.agent("s").http}`, "-job=web", "greet"];
  const said = await new Promise((resolve) => {
    const child = execFile(process.execPath, words, (error, stdout) => resolve([error?.code, stdout]));
    child.stdin?.end();
  });
  expect(said).toEqual([4, "good day, web\n"]);
});

test("restarts of one task, and of all", async () => {
  const path = `/v1/client/allocation/${alloc.ID}/restart`;
  const restarts = async (): Promise<number> => {
    const row = await cluster.json<{ TaskStates: Record<string, { Restarts: number; State: string }> }>(
      "s",
      `/v1/allocation/${alloc.ID}`,
    );
    return row.TaskStates["t"]?.State === "running" ? (row.TaskStates["t"].Restarts ?? 0) : -1;
  };
  expect((await cluster.request("s", path, { method: "PUT", body: { TaskName: "zz" } })).text).toBe(
    "Could not find task runner for task: zz",
  );
  expect((await cluster.request("s", path, { method: "PUT", body: { TaskName: "t" } })).text).toBe('{"Index":0}');
  await until(async () => (await restarts()) === 1, "one restart");
  expect((await cluster.request("s", path, { method: "PUT", body: { AllTasks: true } })).status).toBe(200);
  await until(async () => (await restarts()) === 2, "a second restart");
});

test("an allocation that runs is not collected, one that has ended is", async () => {
  const collect = () => cluster.request("s", `/v1/client/allocation/${alloc.ID}/gc`);
  expect((await collect()).status).toBe(400);
  await cluster.request("s", "/v1/job/web", { method: "DELETE" });
  await until(async () => (await collect()).status === 200, "the end of the allocation");
  expect((await cluster.request("s", `/v1/client/fs/ls/${alloc.ID}?path=/`)).status).toBe(404);
});

test("a disk moves to the other node, once its allocation has ended", async () => {
  const script = `
    echo "$NOMAD_ALLOC_ID" >> "$NOMAD_ALLOC_DIR/data/tenants"
    [ -e local/link ] || ln -s /nowhere local/link
    trap 'sleep 1; echo left >> local/farewell; exit 0' INT TERM
    while true; do sleep 0.1; done`;
  const keeper = {
    Name: "keeper",
    Driver: "raw_exec",
    Config: { command: "/bin/sh", args: ["-c", script] },
    KillTimeout: 60e9,
    Resources: { CPU: 50, MemoryMB: 32 },
  };
  const EphemeralDisk = { Migrate: true };
  const Job = {
    ID: "keep",
    Name: "keep",
    Datacenters: ["dc1"],
    TaskGroups: [{ Name: "g", EphemeralDisk, Tasks: [keeper] }],
  };
  interface Row {
    readonly ID: string;
    readonly NodeID: string;
    readonly NodeName: string;
    readonly ClientStatus: string;
    readonly DesiredStatus: string;
  }
  const tenants = (row: Row): string[] =>
    readFileSync(join(cluster.agent(row.NodeName).dataDir, "alloc", row.ID, "alloc/data/tenants"), "utf8")
      .trim()
      .split("\n");
  const running = (count: number): Promise<Row> =>
    until(async () => {
      const rows = await cluster.json<Row[]>("s", "/v1/job/keep/allocations");
      const found = rows.find((row) => row.DesiredStatus === "run" && row.ClientStatus === "running");
      return found && tenants(found).length === count ? found : undefined;
    }, `the disk's tenant number ${count}`);
  await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
  const first = await running(1);

  await cluster.json("s", `/v1/allocation/${first.ID}/stop`, { method: "PUT" });
  const second = await running(2);
  // Who wants its disk from anywhere goes back to the node that has it, as long as that takes work.
  expect(second.NodeID).toBe(first.NodeID);

  const body = { Eligibility: "ineligible" };
  await cluster.json("s", `/v1/node/${first.NodeID}/eligibility`, { method: "PUT", body });
  await cluster.json("s", `/v1/allocation/${second.ID}/stop`, { method: "PUT" });
  const third = await running(3);
  expect(third.NodeID).not.toBe(first.NodeID);
  expect(tenants(third)).toEqual([first.ID, second.ID, third.ID]);
  const local = join(cluster.agent(third.NodeName).dataDir, "alloc", third.ID, "keeper/local");
  expect(readlinkSync(join(local, "link"))).toBe("/nowhere");
  expect(readFileSync(join(local, "farewell"), "utf8")).toBe("left\nleft\n");
  // Nobody but the node of the successor gets at it without rights of its own.
  const path = `/v1/node/${first.NodeID}/previous/${second.ID}/snapshot`;
  expect((await cluster.request("s", path)).status).toBe(403);
});

test("who has stopped an allocation may still go without its shutdown delay", async () => {
  const task = {
    Name: "slow",
    Driver: "raw_exec",
    Config: { command: "/bin/sleep", args: ["3600"] },
    ShutdownDelay: 3600e9,
    Resources: { CPU: 20, MemoryMB: 16 },
  };
  const Job = { ID: "slow", Name: "slow", Datacenters: ["dc1"], TaskGroups: [{ Name: "g", Tasks: [task] }] };
  interface Row {
    readonly ID: string;
    readonly ClientStatus: string;
    readonly TaskStates: Record<string, { State: string; Events: { Type: string }[] }> | null;
  }
  const rows = () => cluster.json<Row[]>("s", "/v1/job/slow/allocations");
  await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
  const first = await until(async () => (await rows()).find((row) => row.ClientStatus === "running"), "it to run");
  const again = async () => (await rows()).find((row) => row.ID === first.ID);
  await cluster.json("s", `/v1/allocation/${first.ID}/stop`, { method: "PUT" });
  await until(async () => {
    const events = (await again())?.TaskStates?.["slow"]?.Events ?? [];
    return events.some(({ Type }) => Type === "Waiting for shutdown delay");
  }, "its delay to begin");
  await cluster.json("s", `/v1/allocation/${first.ID}/stop?no_shutdown_delay=true`, { method: "PUT" });
  await until(async () => (await again())?.ClientStatus === "complete", "its end, long before the delay's");
  // It was stopped once, and replaced once.
  await until(async () => (await rows()).some((row) => row.ClientStatus === "running"), "its successor");
  expect(await rows()).toHaveLength(2);
});

interface ExecEnd {
  readonly stdout: string;
  readonly stderr: string;
  readonly code: number | undefined;
}

function exec(agent: string, command: readonly string[], tty = false) {
  const query = new URLSearchParams({ task: "t", command: JSON.stringify(command), tty: String(tty) });
  return converse(agent, `/v1/client/allocation/${alloc.ID}/exec?${query.toString()}`);
}

async function converse(agent: string, path: string) {
  const socket = new WebSocket(`ws://${cluster.agent(agent).http}${path}`);
  const output = { stdout: "", stderr: "" };
  let code: number | undefined;
  socket.on("message", (data: Buffer) => {
    const frame = JSON.parse(data.toString()) as Record<string, { data?: string; exit_code?: number } | undefined>;
    for (const name of ["stdout", "stderr"] as const)
      output[name] += Buffer.from(frame[name]?.data ?? "", "base64").toString();
    code ??= frame["result"]?.exit_code;
  });
  const ended = new Promise<ExecEnd>((resolve, reject) => {
    socket.on("close", () => resolve({ ...output, code }));
    socket.on("error", reject);
  });
  await new Promise((resolve) => socket.once("open", resolve));
  return { send: (frame: object) => socket.send(JSON.stringify(frame)), ended, output: () => output.stdout };
}
