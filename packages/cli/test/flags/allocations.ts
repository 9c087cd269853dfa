import { once } from "node:events";
import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";
import { WebSocket } from "ws";

import { until } from "../../../../test/support/until.js";
import { FULL_ID_IN_QUOTES, running, type Stage } from "./caller.js";

const UNKNOWN = "11111111-2222-3333-4444-555555555555";

const group = (name: string): string => `group "${name}" {
    update { min_healthy_time = "0s" }
    network {
      port "http" {}
    }
    service {
      name     = "shell"
      provider = "nomad"
      port     = "http"
      check {
        name      = "open"
        type      = "tcp"
        interval  = "1s"
        timeout   = "1s"
        on_update = "ignore"
      }
    }
    task "first" {
      lifecycle { hook = "prestart" }
      driver = "mock_driver"
      config { run_for = "1ms" }
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'echo hangup >&2' HUP; seq 20; echo ${name} >&2; while true; do sleep 600 & wait; done"]
      }
      action "name" {
        command = "/bin/sh"
        args    = ["-c", "cat; echo $NOMAD_GROUP_NAME"]
      }
    }
  }`;

async function allocationOfB(stage: Stage): Promise<string> {
  return (await running(stage, "shell", 2)).find(({ TaskGroup }) => TaskGroup === "b")!.ID;
}

async function allocationReports(stage: Stage): Promise<void> {
  const { steppe } = stage;
  writeFileSync("shell.hcl", `job "shell" {\n${group("a")}\n${group("b")}\n}`);
  await steppe.ok("job run -detach shell.hcl");
  const id = await allocationOfB(stage);
  const { EvalID, NodeID } = await steppe.json(`alloc status ${id}`);
  await steppe.template(`alloc status ${id}`, "TaskGroup", "b");
  await steppe.adds(`alloc status ${id}`, "-verbose", EvalID);
  await steppe.adds(`alloc status ${id}`, "-stats", "Resource Utilization");
  await steppe.adds(`alloc status ${id}`, "-short", /Lifecycle\nfirst .* prestart\nmain .* main$/);
  const [check] = await until(async () => {
    const ids = Object.keys((await steppe.json(`alloc checks ${id}`)) ?? {});
    return ids.length > 0 && ids;
  }, "a check");
  await steppe.formats(`alloc checks ${id}`, `${check}.Check`, "open");
  await steppe.adds(`alloc checks ${id}`, "-verbose", check);
  await steppe.shows(`ui -show-url ${NodeID}`, `/ui/clients/${NodeID}`);
}

async function logsAndFiles(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const id = await allocationOfB(stage);
  await until(async () => (await steppe.ok("alloc logs -job -group=b -task=main -stderr shell")) === "b", "the errors");
  await until(async () => (await steppe.ok(`alloc logs -stdout ${id} main`)).endsWith("20"), "the output");
  await steppe.fails("alloc logs shell", "it is a job: add -job for one copy, or use `steppe job logs shell`");
  for (const line of [`alloc logs ${id} main`, "alloc fs -job -group=b shell alloc/logs/main.stdout.0"]) {
    await steppe.shows(line, /^1\n2\n/);
    await steppe.shows(`${line} -tail`, /^11\n12\n/);
    await steppe.shows(`${line} -n=2`, /^19\n20$/);
    await steppe.shows(`${line} -c=3`, /^20$/);
    await steppe.ignores(line, "-verbose");
    await steppe.follows(`${line} -f -n=1`, /^20\n$/);
  }
  const both = await steppe.follows(`alloc logs -f ${id} main`, /^1\n[^]*20\nb\n$/);
  expect(both.err).toBe("b\n");
  const stat = `alloc fs -stat ${id} alloc/logs/main.stdout.0`;
  await steppe.shows(stat, " 51 B ");
  for (const flag of ["-H", "-bytes"]) await steppe.adds(stat, flag, / 51 +\d{4}-/);
  expect(await steppe.json(stat)).toMatchObject({ Size: 51 });
}

async function mergedLogs({ steppe }: Stage): Promise<void> {
  const onlyB = /^\S+Z[ ~] \w{8} b\[0\] main stderr \| b$/;
  await until(async () => (await steppe.ok("job logs shell")).split("\n").length === 42, "both groups' output");
  await steppe.shows("job logs -group=b -task=main -stderr shell", onlyB);
  await steppe.shows("job logs -grep=^B$ -i shell", onlyB);
  await steppe.shows("job logs -task=first shell", /^$/);
  await steppe.shows("job logs -since=2099-01-01T00:00:00Z shell", /^$/);
  expect(await steppe.json("job logs -stdout -since=1h -n=1 shell")).toMatchObject({ Type: "stdout", Data: "20\n" });
  for (const since of ["2d", "2020-01-01"]) await steppe.shows(`job logs -since=${since} -grep=^b$ shell`, onlyB);
  for (const flag of ["-task", "-group"])
    await steppe.fails(`job logs ${flag}=typo shell`, "none of its allocations has that group or task");
  await steppe.fails("job logs -since=yesterday shell", "since must be a duration such as 90m");
  await steppe.fails("job logs -grep=( shell", "the pattern is not valid");
  await steppe.shows("job logs -until=2020-01-01 shell", /^$/);
  await steppe.shows("job logs '-until=2099-01-01 11:29+0100' -grep=^b$ shell", onlyB);
  await steppe.shows("job logs -raw -group=b -stdout -grep=^7$ -A=2 -B=1 shell", /^6\n7\n8\n9$/);
  await steppe.shows("job logs -raw -group=b -stdout -grep=^7$ -C=1 shell", /^6\n7\n8$/);
  await steppe.fails("job logs -i shell", "-i would have no effect without -grep");

  const tokenFor = async (capability: string) => {
    writeFileSync("logs.hcl", `namespace "default" { capabilities = ["${capability}"] }`);
    await steppe.ok(`acl policy apply only-${capability} logs.hcl`);
    return await steppe.json(`acl token create -policy=only-${capability}`);
  };
  await steppe.fails(`job logs -token=${(await tokenFor("read-job")).SecretID} shell`, "Permission denied");
  // Following ends when the token is deleted.
  const { AccessorID, SecretID } = await tokenFor("read-logs");
  const written = { out: "", err: "" };
  const following = steppe.run(`job logs -f -token=${SecretID} -group=b -stderr shell`, written);
  await until(() => written.out !== "" || written.err.includes("denied"), "the followed line");
  const headers = { "X-Nomad-Token": process.env["NOMAD_TOKEN"]! };
  await fetch(`${process.env["NOMAD_ADDR"]}/v1/acl/token/${AccessorID}`, { method: "DELETE", headers });
  expect(await following).toMatchObject({ code: 1 });
  expect(written.out.trim()).toMatch(onlyB);
}

async function sessions(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const id = await allocationOfB(stage);
  const exec = "alloc exec -job -group=b -task=main -i=false";
  expect(await steppe.ok(`${exec} -t=false -e=none shell /bin/sh -c 'cat; echo $NOMAD_ALLOC_ID'`)).toBe(id);
  await steppe.ok(`${exec} -t=false shell /bin/sh -c 'test -t 1'`, 1);
  await steppe.ok(`${exec} -t shell /bin/sh -c 'test -t 1'`);
  await steppe.fails(`${exec} -e=ab shell /bin/true`, "-e needs one sign");
  for (const target of ["-job=shell -group=b", `-alloc=${id}`])
    expect(await steppe.ok(`job action ${target} -task=main -i=false -t=false name`)).toBe("b");
  await steppe.fails("job action -job=shell -e=ab name", "-e needs one sign");
  // Nomad's clients expect this text as the reason of the closed WebSocket.
  const url = `${stage.cluster.address.replace("http", "ws")}/v1/client/allocation/${UNKNOWN}/exec`;
  const [code, reason] = await once(new WebSocket(url, { headers: { "X-Nomad-Token": stage.cluster.token } }), "close");
  expect([code, String(reason)]).toEqual([1008, `Unknown allocation "${UNKNOWN}"`]);
}

async function restarts(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const id = await allocationOfB(stage);
  await steppe.ok(`alloc signal -s=SIGHUP -task=main -verbose -yes ${id.slice(0, 7)}`);
  await until(async () => (await steppe.ok(`alloc logs -stderr ${id} main`)).endsWith("hangup"), "the signal");
  const restarted = (first: number, main: number): Promise<unknown> =>
    until(async () => {
      const { TaskStates: tasks } = await steppe.json(`alloc status ${id}`);
      const starts = (name: string): number =>
        tasks[name].Events.filter(({ Type }: { Type: string }) => Type === "Started").length;
      return tasks.main.State === "running" && starts("first") >= first && tasks.main.Restarts === main;
    }, `restart ${main}`);
  await steppe.shows(`alloc restart -task=main -verbose ${id}`, id);
  await restarted(1, 1);
  await steppe.ok(`alloc restart -all-tasks -yes ${id.slice(0, 7)}`);
  await restarted(2, 2);
  const restart = "job restart shell -on-error=fail";
  await steppe.shows(`${restart} -group=b -task=main -verbose`, `Restarting ${id}\n==> 1 allocation`);
  expect(steppe.requests).toContain('"TaskName":"main"');
  expect(await steppe.onTerminal(`${restart} -yes -all-tasks -batch-size=100%`)).toMatch(/Restarting \w+, \w+\n/);
  expect(steppe.requests).toContain('"AllTasks":true');
  await steppe.fails(`${restart} -batch-wait=soon`, "-batch-wait needs a duration");
  await steppe.fails("job restart shell -on-error=never", "-on-error needs ask or fail");
  await steppe.sends(`${restart} -reschedule -no-shutdown-delay -batch-wait=1ms`, /stop\?.*no_shutdown_delay=true/);
  const second = await allocationOfB(stage);
  expect(second).not.toBe(id);
  await steppe.sends(`alloc stop -detach -no-shutdown-delay -yes ${second.slice(0, 7)}`, /no_shutdown_delay=true.*\n$/);
  await until(async () => (await allocationOfB(stage)) !== second, "a replacement");
  await steppe.shows(`alloc stop -verbose ${await allocationOfB(stage)}`, FULL_ID_IN_QUOTES);
  await steppe.ok("job stop -purge shell");
}

export const allocationAreas = [allocationReports, logsAndFiles, mergedLogs, sessions, restarts];
