import { once } from "node:events";
import { readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { decode, ServiceSchema } from "@steppe/structs";

import { until } from "../../../test/support/until.js";
import { HOOKS } from "../src/hook-list.js";
import { type Hook, NotReady } from "../src/hooks/hook.js";
import type { HookFactory } from "../src/hooks/node-context.js";
import { startClient, startServer, stopAgents } from "./agents.js";
import { allocation, mockTask, recordingLogger, shellTask, temporaryDirectory } from "./fixtures.js";

afterEach(stopAgents);

/** Starts a node agent that has the built-in hooks and these. */
async function startNode(...added: HookFactory[]) {
  const server = await startServer();
  const dataDir = await temporaryDirectory();
  const { logger, lines } = recordingLogger();
  // Fingerprinting the other drivers and the CNI plugins would only cost time.
  const config = { options: { "driver.allowlist": "raw_exec,mock_driver" }, cni_path: dataDir };
  const startAgent = () => startClient(() => [server.address], dataDir, config, logger, [...HOOKS, ...added]);
  const eventsOf = (id: string) => server.updates.get(id)?.TaskStates?.["t"]?.Events?.map((event) => event.Type);
  return { server, lines, startAgent, eventsOf, client: await startAgent() };
}

/** Hooks for the allocation and for each task that record their calls. */
function recorder(calls: string[], label: string): HookFactory {
  const hook = (name: string): Hook => ({
    name,
    ensure: async () => void calls.push(`ensure ${name}`),
    update: ({ kind }) => void (kind !== "taskState" && calls.push(`${kind} ${name}`)),
    stop: (reason) => void calls.push(`${reason} ${name}`),
  });
  return () => ({ forAllocation: () => hook(label.toUpperCase()), forTask: () => hook(label) });
}

const failing = (step: keyof Hook, error = new Error("sealed")): Hook => ({
  name: "failing",
  [step]: () => Promise.reject(error),
});

test("a new hook gives a task a file, a variable and a value to interpolate", async () => {
  const tokenHook: HookFactory = () => ({
    forTask: (context) => ({
      name: "token",
      needsDirectory: true,
      variables: { TOKEN: "from-variable" },
      attributes: { "token.role": "from-attribute" },
      ensure: () => writeFile(path.join(context.directories.secrets, "token"), "from-file"),
    }),
  });
  const { server } = await startNode(tokenHook);
  const output = path.join(await temporaryDirectory(), "output");
  const row = allocation([shellTask(`echo $(cat secrets/token) $TOKEN \${token.role} >${output}`)]);
  server.assign(row);
  await server.status(row.ID, "complete");
  expect(await readFile(output, "utf8")).toBe("from-file from-variable from-attribute\n");
});

test("hooks are ensured and updated in order, and stopped in reverse", async () => {
  const calls: string[] = [];
  const { server, client } = await startNode(recorder(calls, "a"), recorder(calls, "b"));
  const row = allocation([mockTask({ run_for: "1h" })], { type: "service" });
  server.assign(row);
  await server.status(row.ID, "running");
  expect(calls.splice(0)).toEqual(["ensure A", "ensure B", "ensure a", "ensure b"]);
  server.assign({ ...row, Job: { ...row.Job, Version: 1 } });
  await until(() => calls.length > 0, "the update");
  expect(calls.splice(0)).toEqual(["job a", "job b", "job A", "job B"]);
  await client.allocation(row.ID)!.stop();
  expect(calls.join(", ")).toBe(
    "stopping A, stopping B, taskStopping A, taskStopping B, finished b, finished a, finished B, finished A",
  );
});

test("an agent that leaves its tasks running detaches the hooks, and the next agent ensures them again", async () => {
  const calls: string[] = [];
  const { server, client, startAgent } = await startNode(recorder(calls, "a"));
  const row = allocation([shellTask("exec sleep 600")], { type: "service" });
  server.assign(row);
  await server.status(row.ID, "running");
  calls.length = 0;
  await client.stop({ leaveTasksRunning: true });
  await startAgent();
  await until(() => calls.includes("ensure a") && calls.includes("ensure A"), "the recovered task");
  const [first, second, ...rest] = calls.filter((call) => !call.startsWith("job"));
  expect([first, second, rest.sort()]).toEqual(["detached A", "detached a", ["ensure A", "ensure a"]]);
});

test("a task hook that fails is retried under the restart policy, and later hooks are stopped but never ensured", async () => {
  const calls: string[] = [];
  const error = Object.assign(new Error("sealed"), { recoverable: true });
  const { server, eventsOf } = await startNode(
    () => ({ forTask: () => failing("ensure", error) }),
    recorder(calls, "a"),
  );
  const RestartPolicy = { Attempts: 1, Interval: 60e9, Delay: 0, Mode: "fail", RenderTemplates: false };
  const row = allocation([mockTask({}, { RestartPolicy })]);
  server.assign(row);
  await server.status(row.ID, "failed");
  expect(eventsOf(row.ID)?.join(", ")).toBe(
    "Received, Task Setup, Setup Failure, Restarting, Setup Failure, Not Restarting",
  );
  expect(calls).toEqual(["ensure A", "finished a", "finished A"]);
});

test("an allocation hook that fails fails the allocation before any task starts", async () => {
  const { server, eventsOf } = await startNode(() => ({ forAllocation: () => failing("ensure") }));
  const row = allocation([mockTask({ run_for: "1h" })]);
  server.assign(row);
  await server.status(row.ID, "failed");
  expect(eventsOf(row.ID)).toEqual(["Received", "Setup Failure"]);
});

test("a step that fails under a running task is shown once and retried, and holds up no other hook", async () => {
  const calls: string[] = [];
  let [isBroken, failures] = [false, 0];
  const ensure = async () => {
    if (!isBroken) return void calls.push("ensure flaky");
    failures++;
    throw new Error("sealed");
  };
  const hanging: HookFactory = () => ({
    forTask: ({ signal }) => ({
      name: "hanging",
      ensure: async () => void (isBroken && (await once(signal, "abort"))),
    }),
  });
  const node = await startNode(() => ({ forTask: () => ({ name: "flaky", ensure }) }), hanging, recorder(calls, "a"));
  const { server, client, startAgent, eventsOf } = node;
  const row = allocation([shellTask("exec sleep 600")], { type: "service" });
  server.assign(row);
  await server.status(row.ID, "running");
  await client.stop({ leaveTasksRunning: true });
  [isBroken, calls.length] = [true, 0];
  await startAgent();
  await until(() => failures >= 3 && calls.includes("ensure a"), "three attempts");
  isBroken = false;
  await until(() => calls.includes("ensure flaky") && eventsOf(row.ID)?.includes("Task hook failed"), "the repair");
  expect(eventsOf(row.ID)).toEqual(["Received", "Task Setup", "Started", "Task hook failed"]);
  expect(server.updates.get(row.ID)?.TaskStates?.["t"]?.Events?.at(-1)?.DisplayMessage).toBe("flaky: sealed");
});

test("a step that is not ready makes the task wait, without using a restart attempt", async () => {
  let attempts = 0;
  const event = { Type: "Waiting", DisplayMessage: "for a token" };
  const ensure = () => (++attempts < 3 ? Promise.reject(new NotReady(event)) : Promise.resolve());
  const { server, eventsOf } = await startNode(() => ({ forTask: () => ({ name: "slow", ensure }) }));
  const row = allocation([mockTask({ run_for: "1h" })]);
  server.assign(row);
  await server.status(row.ID, "running");
  expect(eventsOf(row.ID)).toEqual(["Received", "Task Setup", "Waiting", "Started"]);
});

test("a driver that cannot tell whether a task runs is asked again, and the task is neither failed nor started", async () => {
  let refusals = 0;
  const { server, client, startAgent, eventsOf } = await startNode(({ drivers }) => {
    const driver = drivers.get("raw_exec")!;
    const recover = driver.recover.bind(driver);
    driver.recover = (...args) => (refusals++ < 2 ? Promise.reject(new Error("the engine is down")) : recover(...args));
    return {};
  });
  const row = allocation([shellTask("exec sleep 600")], { type: "service" });
  server.assign(row);
  await server.status(row.ID, "running");
  const before = client.allocation(row.ID)?.tasks.get("t")?.handle?.state;
  await client.stop({ leaveTasksRunning: true });
  const task = (await startAgent()).allocation(row.ID)!.tasks.get("t")!;
  await until(() => (task.handle ?? task.dead) && eventsOf(row.ID)?.length !== 3, "the recovery");
  expect([task.handle?.state, eventsOf(row.ID)]).toEqual([before, ["Received", "Task Setup", "Started", "Driver"]]);
});

test("a hook that cannot be stopped is logged, and the earlier hooks are still stopped", async () => {
  const calls: string[] = [];
  const broken = () => failing("stop");
  const { server, client, lines } = await startNode(recorder(calls, "a"), () => ({
    forAllocation: broken,
    forTask: broken,
  }));
  const row = allocation([mockTask({ run_for: "1ms" })]);
  server.assign(row);
  await server.status(row.ID, "complete");
  await client.allocation(row.ID)!.done;
  expect(calls.slice(-2)).toEqual(["finished a", "finished A"]);
  expect(lines.filter((line) => /cannot stop a hook.*"failing".*sealed/.test(line))).toHaveLength(2);
});

test("the output of a check has no value of a secret", async () => {
  const secretHook: HookFactory = () => ({
    forTask: () => ({ name: "secret", attributes: { "secret.db.password": "not-a-real-one" } }),
  });
  const { server } = await startNode(secretHook);
  const check = {
    Type: "script",
    Command: "/bin/sh",
    Args: ["-c", "echo -a ${secret.db.password}; exit 2"],
    TaskName: "t",
  };
  const Checks = [{ ...check, Interval: 1e9, Timeout: 60e9 }];
  const row = allocation([shellTask("sleep 600")], {
    group: { Services: [decode(ServiceSchema, { Name: "s", Checks })] },
  });
  server.assign(row);
  const outputs = () => server.upserts.flatMap((one) => one.Checks ?? []).map(({ Output }) => Output);
  expect(await until(() => outputs().find((text) => text.includes("-a")))).toContain("-a <redacted>");
});

test("a task in the host's network gets no domain for the port of another program", async () => {
  const { server } = await startNode();
  const program = createServer().listen(0, "127.0.0.1");
  await once(program, "listening");
  const service = decode(ServiceSchema, { Name: "s", PortLabel: "http", HTTPS: ["shop.example.com"] });
  const row = allocation([shellTask("sleep 600")], { group: { Services: [service] } });
  const { port } = program.address();
  row.AllocatedResources.Shared.Ports = [{ Label: "http", Value: port, To: 0, HostIP: "127.0.0.1" }];
  server.assign(row);
  const events = () => server.updates.get(row.ID)?.TaskStates?.["t"]?.Events ?? [];
  const outcome = await until(() => events().find(({ Type }) => /Started|Failure/.test(Type))).finally(() =>
    program.close(),
  );
  expect([outcome.DisplayMessage, server.services.size]).toEqual([
    expect.stringContaining(`port ${port} is already in use`),
    0,
  ]);
});
