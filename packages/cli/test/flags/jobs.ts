import { writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import { until } from "../../../../test/support/until.js";
import { FULL_ID_IN_QUOTES, running, type Stage, UUID, withServer } from "./caller.js";

const group = (name: string): string => `group "${name}" {
    count = var.count
    update {
      min_healthy_time = "0s"
      max_parallel     = 4
      canary           = var.canary
    }
    scaling {
      min = 1
      max = 5
    }
    service {
      name     = "web"
      provider = "nomad"
      tags     = ["${name}"]
    }
    task "main" {
      driver = "mock_driver"
      config { run_for = "1h" }
      env { RELEASE = var.release }
      resources { cpu = var.cpu }
    }
  }`;

const WEB = `variables {
  count   = 1
  canary  = 0
  release = "one"
  cpu     = 100
}
job "web" {
  ${group("a")}
  ${group("b")}
}`;

const batch = (name: string, block: string): string => `job "${name}" {
  type = "batch"
  ${block}
  group "g" {
    task "main" {
      driver = "mock_driver"
      config { run_for = "10ms" }
    }
  }
}`;

const EVALUATION_ID = new RegExp(`Evaluation ID: ${UUID.source}`);

async function jobFiles({ steppe }: Stage): Promise<void> {
  writeFileSync("web.hcl", WEB);
  writeFileSync("values.hcl", 'release = "file"\nundeclared = 1');
  const foreign = "-consul-namespace=cn -vault-namespace=vn -consul-token=ct -vault-token=vt";
  const flags = `-var cpu=123 -var-file=values.hcl ${foreign}`;
  for (const [line, code] of [
    ["job validate", 0],
    ["job plan -policy-override", 1],
    ["job run -output -policy-override", 0],
  ] as const) {
    await steppe.fails(`${line} -json web.hcl`, "Invalid JSON");
    await steppe.fails(`${line} ${flags} web.hcl`, "Undefined variable");
    const out = await steppe.ok(`${line} ${flags} -hcl2-strict=false web.hcl`, code);
    const job = (steppe.requests || out).replaceAll(/\s/g, "");
    for (const text of ['"CPU":123', '"RELEASE":"file"', '"ConsulNamespace":"cn"', '"VaultNamespace":"vn"'])
      expect(job).toContain(text);
  }
  writeFileSync("values.json", '{\n  "count": "many"\n}');
  await steppe.fails("job validate -var-file=values.json web.hcl", /^steppe: values.json:2,3-18: Invalid value/);
  await steppe.fails("job validate -var count=many web.hcl", /^steppe: Invalid value/);
  expect(await steppe.ok("job plan web.hcl", 1)).toMatch(/^\+ Job: "web"\n\+ Task Group/);
  expect(await steppe.ok("job plan -verbose web.hcl", 1)).toContain('+ Priority: "50"');
  expect(await steppe.ok("job plan -diff=false web.hcl", 1)).toMatch(/^Scheduler dry-run/);
  expect(JSON.parse(await steppe.ok("job plan -json-output web.hcl", 1)).Diff.ID).toBe("web");
  expect(await steppe.ok("job plan -t {{.Diff.ID}} web.hcl", 1)).toBe("web");
}

async function batchCompletion({ steppe }: Stage): Promise<void> {
  const step = (name: string, more: string): string => `group "${name}" {
    ${more}
    restart { attempts = 0 }
    reschedule { attempts = 0 }
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "${name === "first" ? "true" : "exit ${var.code}"}"]
      }
    }
  }`;
  const groups = [
    step("first", "count = 2"),
    step("second", 'depends_on {\ngroup = "first"\ncondition = "complete"\n}'),
  ];
  writeFileSync("once.hcl", `variable "code" {}\njob "once" {\ntype = "batch"\n${groups.join("\n")}\n}`);
  await steppe.fails("job run -wait web.hcl", "a batch job");
  await steppe.fails("job run -wait -detach -var code=0 once.hcl", "either -wait or -detach");
  await steppe.shows("job run -wait -var code=0 once.hcl", 'Job "once" is complete');
  // An unchanged job does not run again, and has the same outcome.
  await steppe.shows("job run -wait -var code=0 once.hcl", 'Job "once" is complete');
  expect(await steppe.ok("job run -wait -var code=3 once.hcl", 1)).toMatch(/has failed: once.second.* code 3/);
  await steppe.fails("job run -wait -retry -var code=3 once.hcl", /created: [^]*has failed/);
  await steppe.shows("job run -wait -var code=0 once.hcl", 'Job "once" is complete');
  await steppe.ok("job stop -purge once");
}

async function jobVersions(stage: Stage): Promise<void> {
  const { steppe } = stage;
  await steppe.shows("job run -verbose -check-index=0 -eval-priority=70 web.hcl", FULL_ID_IN_QUOTES);
  await steppe.shows("eval list -job=web", /70 +job-register/);
  await steppe.fails("job run -check-index=0 web.hcl", "already exists");
  const preserving = "-preserve-counts -preserve-resources -var count=2 -var cpu=200";
  await steppe.shows(`job plan ${preserving} web.hcl`, "-preserve-counts -preserve-resources web.hcl");
  await steppe.shows(`job run -detach ${preserving} -var release=two web.hcl`, EVALUATION_ID);
  const { TaskGroups } = (await steppe.json("job inspect web")).Job;
  expect(TaskGroups[0]).toMatchObject({ Count: 1, Tasks: [{ Env: { RELEASE: "two" }, Resources: { CPU: 100 } }] });
  await steppe.template("job inspect -version=0 web", "TaskGroups.0.Tasks.0.Env.RELEASE", "one");
  await steppe.adds("job inspect -hcl web", "-with-vars", 'release = "two"');
  await steppe.ok("job tag apply -name=first -version=0 -description=Good web");
  await steppe.formats("job history -version=0 web", "VersionTag.Description", "Good");
  await steppe.adds("job history web", "-full", '"TaskGroups"');
  for (const flag of ["-p", "-diff-version=0", "-diff-tag=first"])
    await steppe.adds("job history web", flag, '"one" => "two"');
  for (const line of ["revert we first", "tag unset -name=first we", "scale we a 2", "promote we", "stop we"])
    await steppe.fails(`job ${line} -yes`, "give its whole ID");
  await steppe.shows("job revert -detach -yes web first", EVALUATION_ID);
  await steppe.shows("job revert -verbose web 1", FULL_ID_IN_QUOTES);
  await steppe.ok("job tag unset -name=first -yes web");
  await steppe.fails("job revert web first", "no version");
  await steppe.fails("job scale -check-index=1 web a 2", /index/i);
  await steppe.shows("job scale -detach -yes web a 2", /^Job scale successful\nEvaluation ID/);
  // A job cannot be scaled during a deployment.
  await until(async () => {
    const [{ Job }, deployment] = [
      await steppe.json("job inspect web"),
      await steppe.json("job deployments -latest web"),
    ];
    return deployment.JobVersion === Job.Version && deployment.Status === "successful";
  }, "the end of the deployment");
  await steppe.shows("job scale -verbose web a 1", FULL_ID_IN_QUOTES);
  await steppe.formats("job scaling-events web", "a.Desired", 1);
  await steppe.adds("job scaling-events web", "-verbose", "submitted using");
  await steppe.sends("job eval -detach -force-reschedule web", '"ForceReschedule":true');
  await steppe.shows("job eval -verbose web", FULL_ID_IN_QUOTES);
}

async function jobReports(stage: Stage): Promise<void> {
  const { steppe } = stage;
  const [{ ID }] = await running(stage, "web", 2);
  for (const line of ["job status web", "status web"]) {
    await steppe.formats(line, "0.Summary.JobID", "web");
    await steppe.adds(line, "-verbose", ID);
    await steppe.adds(line, "-evals", "Evaluations");
    await steppe.removes(line, "-short", "Allocations");
    await steppe.sends(`${line} -all-allocs`, /allocations\?.*all=true/);
  }
  await steppe.fails("job status -namespace=one web", "another namespace has this job: add -namespace=default");
  await steppe.formats("job allocs web", "0.JobID", "web");
  await steppe.adds("job allocs web", "-verbose", ID);
  await steppe.formats("job deployments -latest web", "JobID", "web");
  await steppe.adds("job deployments web", "-verbose", UUID);
  for (const list of ["allocs", "deployments"]) await steppe.sends(`job ${list} -all web`, "all=true");
  await steppe.formats("job why web", "Groups.0.Name", "a");
  await steppe.shows("job why -verbose web", '"a"');
  await steppe.formats("scaling policy list -job=web -type=horizontal", "0.Target.Job", "web");
  for (const flag of ["-job=other", "-type=vertical"]) await steppe.removes("scaling policy list", flag, "web");
  await steppe.adds("scaling policy list", "-verbose", UUID);
  const [policy] = await steppe.json("scaling policy list");
  await steppe.formats(`scaling policy info ${policy.ID}`, "Max", 5);
  await steppe.adds(`scaling policy info ${policy.ID}`, "-verbose", UUID);
  await until(async () => (await steppe.json("service info web")).length === 2, "two instances");
  await steppe.formats("service list", "0.Services.0.ServiceName", "web");
  await steppe.formats(`service info web -filter '"b" in Tags'`, "0.Tags.0", "b");
  await steppe.adds("service info web", "-verbose", ID);
  await steppe.pages("service info web");
  await steppe.shows("ui -show-url -authenticate web", /\/ui\/jobs\/web$/);
  await steppe.shows("ui -show-url -region eu web", /\/ui\/jobs\/web\?region=eu$/);
  await steppe.shows(`ui -show-url ${ID.slice(0, 8)}`, `/ui/allocations/${ID}`);
}

/** Starts a deployment with a canary in each group, and returns its ID when they are healthy. */
async function withCanaries({ steppe }: Stage, release: string): Promise<string> {
  await steppe.shows(`job run -var canary=1 -var release=${release} web.hcl`, "Canaries are healthy");
  return (await steppe.json("job deployments -latest web")).ID;
}

async function deployments(stage: Stage): Promise<void> {
  const { steppe } = stage;
  for (const [index, command] of ["job", "deployment"].entries()) {
    const id = await withCanaries(stage, `promoted-${index}`);
    const promote = `${command} promote -yes ${command === "job" ? "web" : id.slice(0, 7)}`;
    await steppe.shows(`${promote} -detach -group=b`, EVALUATION_ID);
    expect((await steppe.json(`deployment status ${id}`)).TaskGroups).toMatchObject({
      a: { Promoted: false },
      b: { Promoted: true },
    });
    await steppe.shows(`${promote} -verbose`, FULL_ID_IN_QUOTES);
  }
  const id = await withCanaries(stage, "paused");
  await steppe.template(`deployment status ${id}`, "Status", "running");
  await steppe.adds(`deployment status ${id}`, "-verbose", id);
  await steppe.adds(`deployment status ${id}`, "-monitor -wait=1s", "Canaries are healthy");
  for (const list of ["deployment list", "deployment status"])
    await steppe.formats(`${list} -filter 'Status == running'`, "0.ID", id);
  await steppe.adds("deployment list", "-verbose", id);
  await steppe.pages("deployment list");
  await steppe.fails("job scale web a 5", `end it with \`steppe deployment fail ${id.slice(0, 8)}\``);
  await steppe.shows(`deployment pause -detach -verbose ${id}`, `"${id}" paused`);
  await steppe.shows(`deployment resume -detach ${id}`, `"${id}" resumed`);
  await steppe.shows(`deployment resume -verbose ${id}`, FULL_ID_IN_QUOTES);
  await steppe.shows(`deployment fail -detach -yes ${id.slice(0, 7)}`, `"${id}" failed`);
  await steppe.shows(`deployment fail -verbose ${await withCanaries(stage, "failed")}`, FULL_ID_IN_QUOTES);
  // Only a deployment in several regions is ever blocked.
  await withServer(
    ({ url }, response) =>
      response.end(
        JSON.stringify(url.includes("/allocations") ? [] : { ID: id, Status: "successful", TaskGroups: {} }),
      ),
    async (address) => {
      await steppe.shows(`deployment unblock -address=${address} -detach ${id}`, `"${id}" unblocked`);
      await steppe.shows(`deployment unblock -address=${address} -verbose ${id}`, FULL_ID_IN_QUOTES);
    },
  );
}

async function launches({ steppe }: Stage): Promise<void> {
  writeFileSync("batch.hcl", batch("batch", 'parameterized { meta_required = ["who"] }'));
  await steppe.ok("job run batch.hcl");
  const dispatch =
    "job dispatch batch -meta who=me -detach -idempotency-token=once -id-prefix-template=mine -priority=80";
  const [, child] = /Job ID = (\S+)/.exec(await steppe.ok(dispatch))!;
  expect(child).toMatch(/^batch\/dispatch-mine-/);
  await steppe.shows(dispatch, child);
  expect((await steppe.json(`job inspect ${child}`)).Job).toMatchObject({ Priority: 80, Meta: { who: "me" } });
  await steppe.shows(
    "job dispatch batch -meta who=me -verbose -wait",
    new RegExp(`${FULL_ID_IN_QUOTES.source}[^]*has completed`),
  );
  await steppe.formats("job runs batch mine", "Meta.who", "me");
  await steppe.formats("job timeline batch", "0.Kind", "version");
  writeFileSync("queue.hcl", batch("queue", "parameterized { max_running = 1 }").replace("10ms", "1h"));
  await steppe.ok("job run queue.hcl");
  const [, admitted] = /Job ID = (\S+)/.exec(await steppe.ok("job dispatch -detach queue"))!;
  await steppe.ok("job dispatch -detach queue");
  await steppe.shows("job stop -queued queue", 'Stopped 1 waiting job(s) of "queue"');
  expect((await steppe.json("job inspect queue")).Job).toMatchObject({ Stop: false });
  await steppe.ok(`job stop -detach ${admitted}`);
  writeFileSync("cron.hcl", batch("cron", 'periodic { crons = ["0 3 1 1 *"] }'));
  await steppe.ok("job run cron.hcl");
  await steppe.shows("job periodic force -detach cron", EVALUATION_ID);
  await until(
    async () => FULL_ID_IN_QUOTES.test(await steppe.ok("job periodic force -verbose cron")),
    "a second launch",
  );
  expect(await steppe.ok("job stop -detach cron")).toBe("");
  await steppe.shows("job start cron", /^Job start successful\nApproximate next launch time/);
  await steppe.formats("node pool jobs default -filter 'ID == web'", "0.ID", "web");
  await steppe.pages("node pool jobs default");
  await steppe.shows("node pool jobs default -verbose", "cron");
}

async function stopsAndEvaluations(stage: Stage): Promise<void> {
  const { steppe } = stage;
  await steppe.ok("job run -var release=last web.hcl");
  const id = await steppe.onTerminal("job stop -yes -detach -eval-priority=60 -no-shutdown-delay -global web");
  expect(steppe.requests).toMatch(/DELETE .*global=true.*no_shutdown_delay=true/);
  await steppe.formats(`eval status ${id}`, "Priority", 60);
  await steppe.adds(`eval status ${id}`, "-verbose", id);
  await steppe.shows(`eval status -monitor ${id}`, 'finished with status "complete"');
  await steppe.formats("eval list -filter 'Priority == 60'", "0.ID", id);
  await steppe.adds("eval list", "-verbose", id);
  await steppe.removes("eval list", "-job=batch", "web");
  expect(await steppe.ok("eval list -status=failed")).toBe("No evals found");
  await steppe.pages("eval list");
  await steppe.ok("operator scheduler set-config -pause-eval-broker=true");
  expect(await steppe.onTerminal("eval delete -yes -filter 'Priority == 60'")).toContain("deleted 1 ");
  await steppe.ok("operator scheduler set-config -pause-eval-broker=false");
  await steppe.shows("job start -detach web", /^Job start successful\nEvaluation ID/);
  await steppe.ok("job stop web");
  await steppe.shows("job start -verbose web", FULL_ID_IN_QUOTES);
  await steppe.shows("job stop -purge -verbose web", FULL_ID_IN_QUOTES);
  await steppe.fails("job status web", "no job");
}

export const jobAreas = [
  jobFiles,
  batchCompletion,
  jobVersions,
  jobReports,
  deployments,
  launches,
  stopsAndEvaluations,
];
