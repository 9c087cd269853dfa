import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";

import { afterAll, beforeAll, describe, expect, test } from "@jest/globals";

import { freePorts } from "../../support/ports.js";
import { until } from "../../support/until.js";
import { block, IDLE, Machine, NO_ATTEMPTS, template, valueOf } from "../../support/node-agent/machine.js";
import {
  expectUndisturbed,
  runUndisturbed,
  UNDISTURBED,
  type UndisturbedName,
} from "../../support/node-agent/undisturbed.js";

let machine: Machine;
beforeAll(async () => {
  machine = await Machine.start({ resource: { licence: { count: 2 } } });
});
afterAll(() => machine.cluster.dispose());

/** A script that waits for the test. */
const awaitGo = (name: string): string => `until [ -e ${machine.path(`${name}-go`)} ]; do sleep 0.1; done`;
const go = (name: string): void => writeFileSync(machine.path(`${name}-go`), "");
/** A script that notes its kill signal, and then exits with an error when the test says so. */
const slowToStop = (name: string): string =>
  `trap 'echo >${machine.path(`${name}-signalled`)}; ${awaitGo(name)}; exit 3' TERM; echo >${machine.path(`${name}-ready`)}; ${IDLE}`;
const awaitNote = (name: string) => until(() => existsSync(machine.path(name)), name);

async function restartAgent(meanwhile?: () => unknown): Promise<void> {
  await machine.cluster.kill("node", "SIGKILL");
  await meanwhile?.();
  machine.startAgent();
}

describe("after the agent has restarted without a server, a task is undisturbed:", () => {
  const names = Object.keys(UNDISTURBED) as UndisturbedName[];

  beforeAll(async () => {
    await runUndisturbed(machine, names);
    await machine.cluster.kill("node", "SIGTERM");
    await machine.setVariable("probe", "meanwhile");
    await machine.startAgentAlone();
    await machine.startServer();
  });

  test.each(names)("%s", (name) => expectUndisturbed(machine, name));
});

describe("the next agent continues", () => {
  test("a restart that waits for its splay", async () => {
    await machine.setVariable("splay", "one");
    const note = template("secrets/env", `NOTE=${valueOf("splay")}`, { env: true, splay: "6s" });
    const names = ["splay", "splay-b", "splay-c"];
    await machine.run("splay", NO_ATTEMPTS + names.map((name) => machine.task(name, note)).join(""), ...names);
    await machine.setVariable("splay", "two");
    await machine.awaitContent("splay", "secrets/env", "NOTE=two");
    await restartAgent();
    for (const name of names) await machine.awaitStarts(name, 2);
    for (const name of names) expect(machine.lines(name)).toEqual(["started one", "started two"]);
  });

  test("a log, whose lines keep their times", async () => {
    const steps = ["meanwhile", "after"].map((line) => `${awaitGo(line)}; echo ${line}; echo >${machine.path(line)}`);
    await machine.run("timed", machine.task("timed", "", `echo before; ${steps.join("; ")}; ${IDLE}`));
    const awaitLines = (count: number) =>
      until(async () => {
        const { status, text } = await machine.cluster.request("server", "/v1/job/timed/logs?lines=all&type=stdout");
        const frames =
          status === 200
            ? text
                .split("\n")
                .filter(Boolean)
                .map((frame) => JSON.parse(frame))
            : [];
        const lines = frames.filter(({ Data }) => Data);
        return lines.length === count && lines;
      }, `${count} lines`);
    const times = `${machine.dataDir}/client/drivers/${(await machine.allocation("timed")).ID}.log-times/timed/stdout/0`;
    await until(() => existsSync(times) && statSync(times).size > 0, "the time of the first line");
    const [first] = await awaitLines(1);
    await restartAgent(() => (go("meanwhile"), awaitNote("meanwhile")));
    await awaitLines(2);
    go("after");
    const lines = await awaitLines(3);
    expect(lines.map(({ Data }) => Data)).toEqual(["before\n", "meanwhile\n", "after\n"]);
    expect(lines[0]).toEqual(first);
    expect(lines.map(({ Time }) => Time)).toEqual(lines.map(({ Time }) => Time).sort());
  });

  test("a restart of all tasks", async () => {
    const slow = machine.task("slow", 'kill_timeout = "30s"', slowToStop("slow"));
    await machine.run("pair", NO_ATTEMPTS + machine.task("quick") + slow, "quick", "slow");
    await awaitNote("slow-ready");
    await machine.send("PUT", `/v1/client/allocation/${(await machine.allocation("pair")).ID}/restart`, {
      AllTasks: true,
    });
    await machine.awaitState("pair", "quick", ({ State }) => State === "dead");
    await restartAgent(() => go("slow"));
    for (const name of ["quick", "slow"]) {
      await machine.awaitState("pair", name, ({ State, Restarts }) => State === "running" && Restarts === 1);
      await machine.awaitStarts(name, 2);
    }
  });

  test("a restart whose task exits meanwhile, and counts no failure", async () => {
    await machine.run("asked", NO_ATTEMPTS + machine.task("asked", 'kill_timeout = "30s"', slowToStop("asked")));
    await awaitNote("asked-ready");
    await machine.send("PUT", `/v1/client/allocation/${(await machine.allocation("asked")).ID}/restart`, {});
    await awaitNote("asked-signalled");
    await restartAgent(() => go("asked"));
    await machine.awaitState("asked", "asked", ({ State, Restarts }) => State === "running" && Restarts === 1);
  });

  test("a stop without a second kill signal", async () => {
    const script = `trap 'echo >>${machine.path("once-signalled")}' TERM; echo >${machine.path("once-ready")}; ${IDLE}`;
    await machine.run("once", machine.task("once", 'kill_timeout = "10s"', script));
    await awaitNote("once-ready");
    await machine.send("DELETE", "/v1/job/once");
    await until(() => readFileSync(`${machine.dataDir}/client/state/allocations.jsonl`, "utf8").includes('"killAt"'));
    await restartAgent();
    await machine.awaitStatus("once", "complete");
    expect(machine.lines("once-signalled")).toHaveLength(1);
  });

  test("a restart delay, and the count of attempts", async () => {
    const policy = (delay: string) => block("restart", { attempts: 1, interval: "10h", delay, mode: "fail" });
    await machine.run("delayed", policy("1h") + machine.task("delayed", "", "exit 1"));
    const secondTime = `[ $(wc -l <${machine.path("counted")}) = 1 ] || ${awaitGo("counted")}; exit 1`;
    await machine.run("counted", policy("10ms") + machine.task("counted", "", secondTime));
    await machine.awaitEvent("delayed", /^Restarting/);
    await machine.awaitStarts("counted", 2);
    // A stop saves the journal, in which a kill could miss the last moments.
    await machine.cluster.kill("node", "SIGTERM");
    await restartAgent(() => go("counted"));
    await machine.awaitStatus("counted", "failed");
    expect([machine.lines("delayed").length, machine.lines("counted").length]).toEqual([1, 2]);
  });

  test("to report an allocation as unhealthy while its check has no result yet", async () => {
    const args = [
      "-c",
      `[ ! -e ${machine.path("sick-go")} ] || { echo >${machine.path("sick-probed")}; sleep 100; }; exit 2`,
    ];
    const check = block("check", { type: "script", command: "/bin/sh", args, interval: "1h", timeout: "1h" });
    await machine.run("sick", machine.task("sick", block("service", { name: "sick" }, check)));
    await machine.awaitState("sick", "sick", ({ State, Health }) => State === "running" && Health === "unhealthy");
    await machine.cluster.kill("node", "SIGTERM");
    await restartAgent(() => go("sick"));
    await awaitNote("sick-probed");
    await machine.send("PUT", `/v1/client/allocation/${(await machine.allocation("sick")).ID}/signal`, {
      Signal: "SIGCONT",
    });
    const { Health } = await machine.awaitState("sick", "sick", ({ Events }) => Events?.at(-1)?.Type === "Signaling");
    expect(Health).toBe("unhealthy");
  });

  test.each([
    ["with a check", "gone"],
    ["without a check", "unchecked"],
    ["whose start the journal lacks", "unsaved"],
  ])("by removing the service of a task that has exited meanwhile, %s", async (_, name) => {
    const policy = block("restart", { attempts: 1, interval: "10h", delay: "1h" });
    const check = name === "unchecked" ? "" : block("check", { type: "tcp", interval: "1s", timeout: "1s" });
    const service = block("service", { name, provider: "nomad", port: "p", tags: ["x"] }, check);
    await machine.run(
      name,
      policy + 'network {\nport "p" {}\n}\n' + machine.task(name, service, `${awaitGo(name)}; exit 1`),
    );
    await until(async () => (await machine.tags(name)).length === 1, "the service");
    const { ID } = await machine.allocation(name);
    const journal = `${machine.dataDir}/client/state/allocations.jsonl`;
    const lines = () => readFileSync(journal, "utf8").split("\n");
    const hasStart = (line: string) => line.includes(ID) && line.includes('"Type":"Started"');
    await until(() => lines().some(hasStart), "the stored start");
    await restartAgent(async () => {
      if (name === "unsaved")
        writeFileSync(
          journal,
          lines()
            .filter((line) => !hasStart(line))
            .join("\n"),
        );
      go(name);
      const exit = `${machine.dataDir}/client/drivers/${ID}/${name}/exit`;
      await until(() => readFileSync(exit, "utf8").includes("1"), "the exit");
    });
    await machine.awaitEvent(name, /^Restarting/);
    await until(async () => (await machine.tags(name)).length === 0, "the service's removal");
  });
});

test("a restart of all tasks keeps a `once` file and a deleted source, and is no reason to be unhealthy", async () => {
  await machine.setVariable("again", "one");
  const templates = [
    template("local/once", valueOf("again"), { once: true }),
    block("template", { source: "../alloc/data/source", destination: "local/copy", change_mode: "noop" }),
  ];
  const source = "$NOMAD_ALLOC_DIR/data/source";
  const prepare = `[ -e ${machine.path("again")} ] || echo '${valueOf("again")}' >${source}`;
  const group = [
    NO_ATTEMPTS,
    block("migrate", { min_healthy_time: "1h", healthy_deadline: "2h" }),
    machine.task("prepare", block("lifecycle", { hook: "prestart" }), prepare),
    machine.task("again", templates.join(""), `rm -f ${source}; echo >${machine.path("again-ready")}; ${IDLE}`),
  ];
  await machine.run("again", group.join(""));
  await awaitNote("again-ready");
  await machine.setVariable("again", "two");
  await machine.send("PUT", `/v1/client/allocation/${(await machine.allocation("again")).ID}/restart`, {
    AllTasks: true,
  });
  const { Events } = await machine.awaitState("again", "again", (state) => state.State === "running" && state.Restarts);
  expect(Events?.map(({ Type }) => Type)).not.toContain("Alloc Unhealthy");
  await machine.awaitContent("again", "local/copy", "two\n");
  expect(await machine.read("again", "local/once")).toBe("one");
});

describe("one fault stays in its place:", () => {
  test("a template that waits or fails keeps its file and its task, and holds up no other", async () => {
    for (const [name, value] of Object.entries({ waits: "old", fails: '{"a":"old"}', other: "old" }))
      await machine.setVariable(name, value);
    const templates = [
      template("local/waits", valueOf("waits")),
      template("local/fails", '{{ with nomadVar "nomad/jobs/fails" }}{{ (.value.Value | parseJSON).a }}{{ end }}', {
        change_mode: "noop",
      }),
      template("local/other", valueOf("other"), { change_mode: "noop" }),
    ];
    await machine.run("three", NO_ATTEMPTS + machine.task("three", templates.join("")));
    await machine.send("DELETE", "/v1/var/nomad/jobs/waits");
    await machine.awaitEvent("three", /^Template: Missing: nomad.var.block\(nomad\/jobs\/waits@default\)/);
    await machine.setVariable("fails", '{"a":"new",}');
    await machine.awaitEvent(
      "three",
      /^Task hook failed: templates: local\/fails keeps its content: .*line 1.*Also missing.*waits/,
    );
    await machine.setVariable("other", "new");
    await machine.awaitContent("three", "local/other", "new");
    expect([await machine.read("three", "local/waits"), await machine.read("three", "local/fails")]).toEqual([
      "old",
      "old",
    ]);
    await machine.setVariable("fails", '{"a":"new"}');
    await machine.awaitContent("three", "local/fails", "new");
    expect(machine.lines("three")).toHaveLength(1);
  });

  test.each([
    [
      "parseJSON",
      template("secrets/f", '{{ with nomadVar "nomad/jobs/quoted" }}{{ parseJSON .value.Value }}{{ end }}'),
    ],
    ["parseInt", template("secrets/f", '{{ with nomadVar "nomad/jobs/quoted" }}{{ parseInt .value.Value }}{{ end }}')],
    ["user", `user = "\${secret.s.value}"\n${block('secret "s"', { provider: "nomad", path: "nomad/jobs/quoted" })}`],
  ])("an error of %s does not quote a secret", async (name, blocks) => {
    await machine.setVariable("quoted", `marked-${"x".repeat(name === "parseJSON" ? 60 : 3)}`);
    await machine.submit(name, NO_ATTEMPTS + machine.task(name, blocks));
    const { Events } = await machine.awaitState(name, name, ({ Failed }) => Failed);
    expect(JSON.stringify(Events)).toMatch(/not valid JSON|<redacted>/);
    expect(JSON.stringify(Events) + machine.cluster.log("node")).not.toContain("marked");
  });

  test.each(["port", "licence"])("an allocation waits for the %s that a stopping one holds", async (kind) => {
    const port = await freePorts();
    const network = kind === "port" ? block("network", {}, block('port "p"', { static: port })) : "";
    const resource = kind === "port" ? "" : block('resource "licence"', { count: 2 });
    const [first, second] = [`${kind}-first`, `${kind}-second`];
    await machine.run(first, network + machine.task(first, 'kill_timeout = "30s"', slowToStop(first), resource));
    await awaitNote(`${first}-ready`);
    await machine.submit(second, network + machine.task(second, "", IDLE, resource));
    await machine.send("DELETE", `/v1/job/${first}`);
    const { Events } = await machine.awaitEvent(second, /^(Waiting for Resources|Started)/);
    const held = kind === "port" ? `port ${port} of 127.0.0.1` : 'the resource "licence"';
    const holder = (await machine.allocation(first)).ID;
    expect(Events?.[1].DisplayMessage).toBe(`Waiting for allocation ${holder} to end: it still holds ${held}`);
    go(first);
    const { StartedAt } = await machine.awaitEvent(second, /^Started/);
    const { FinishedAt } = await machine.awaitState(first, first, ({ State }) => State === "dead");
    expect(Date.parse(StartedAt!)).toBeGreaterThanOrEqual(Date.parse(FinishedAt!));
  });
});
