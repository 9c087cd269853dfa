import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import type { Cluster } from "@steppe/testing";

import { withFakeNode } from "../../../test/support/csi/fake-node.js";
import type { Transcript } from "./transcript.js";

export interface Stage {
  readonly transcript: Transcript;
  readonly cluster: Cluster;
}

const WEB = (version: number, more = ""): string => `job "web" {
  meta { version = "${version}" }
${more}
  group "web" {
    count = 2
    network { port "http" { to = 8080 } }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      tags     = ["public", "v${version}"]
    }
    update {
      max_parallel     = 2
      min_healthy_time = "0s"
      canary           = ${version >= 2 ? 1 : 0}
    }
    task "server" {
      driver = "mock_driver"
      config { run_for = "24h" }
      env { GREETING = "hello ${version}" }
      resources {
        cpu    = 200
        memory = 128
      }
    }
  }
}
`;

const SHELL = `job "shell" {
  group "shell" {
    update {
      min_healthy_time = "0s"
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'echo got SIGHUP' HUP; echo ready; while true; do sleep 0.1; done"]
      }
      action "greet" {
        command = "/bin/sh"
        args    = ["-c", "echo hello from $0", "\${NOMAD_JOB_NAME}"]
      }
      resources {
        cpu    = 100
        memory = 32
      }
    }
  }
}
`;

const BIG = `job "big" {
  group "big" {
    task "main" {
      driver = "mock_driver"
      resources {
        cpu    = 64000
        memory = 128
      }
    }
  }
}
`;

/** Waits until so many allocations of the job run and are told as healthy. */
async function running({ cluster }: Stage, jobID: string, count: number): Promise<void> {
  await cluster.until(async () => {
    const all = await cluster.allocations(jobID);
    return all.filter((one) => one.ClientStatus === "running").length >= count;
  });
}

async function firstAllocation({ cluster }: Stage, jobID: string): Promise<string> {
  const [first] = await cluster.allocations(jobID);
  if (first === undefined) throw new Error(`the job ${jobID} has no allocation`);
  return first.ID;
}

async function jobFiles({ transcript: t }: Stage): Promise<void> {
  await t.look("job status");
  await t.do("job init");
  await t.do("job init");
  await t.do("job init -short short.nomad.hcl");
  await t.do("fmt -check example.nomad.hcl short.nomad.hcl");
  writeFileSync("ugly.hcl", 'job "x" {\ngroup "g" {\n count=1\n}\n}\n');
  await t.do("fmt -check ugly.hcl");
  await t.do("fmt ugly.hcl");
  await t.do("job validate example.nomad.hcl");
  writeFileSync("bad.hcl", 'job "x" {\n  grup "g" {}\n}\n');
  await t.do("job validate bad.hcl");
  await t.do("job plan bad.hcl");
  await t.do("job run missing.hcl");
  await t.do("job rnu web.hcl");
  await t.do("jbo run web.hcl");
  await t.do("job run -detahc web.hcl");
  await t.do("job run");
  await t.do("job status nope");
  await t.do("status nope");
  await t.do("job");
  expectSchema(await t.quietly("job schema"));
  t.called.add("job schema");
}

function expectSchema(text: string): void {
  const schema = JSON.parse(text) as { properties: { Job: { properties: object } } };
  if (!("TaskGroups" in schema.properties.Job.properties)) throw new Error("the schema has no TaskGroups");
}

async function jobLife(stage: Stage): Promise<void> {
  const { transcript: t } = stage;
  writeFileSync("web.hcl", WEB(1));
  await t.look("job plan web.hcl");
  await t.do("job run web.hcl");
  await running(stage, "web", 2);
  await t.look("job status");
  await t.look("job status web");
  await t.do("status web");
  await t.do("job status -short web");
  await t.look("job status -verbose web");
  await t.do("job plan web.hcl");
  writeFileSync("web.hcl", WEB(2));
  await t.look("job plan web.hcl");
  await t.do("job run -detach web.hcl");
  await canaryHealthy(stage);
  await t.look("job status web");
  await t.look("job deployments web");
  await t.do("job promote -detach web");
  await successful(stage);
  await t.look("job deployments -latest web");
  await t.look("job history web");
  await t.look("job history -p -version 1 web");
  await t.do("job tag apply -version 0 -name first -description 'The first one' web");
  await t.do("job history -version 0 web");
  await t.do("job history -version 1 -diff-tag first web");
  await t.do("job revert -detach web 7");
  await t.do("job revert -detach web first");
  await t.do("job tag unset -name first web");
  await successful(stage);
  await t.do("job inspect -hcl web");
  await t.do("job scale -detach web 3");
  await t.do("job scale web many");
  await t.do("job scale -check-index 1 web 2");
  await t.look("job scaling-events web");
  await t.do("job inspect -t '{{.ID}} {{.Type}} {{range .TaskGroups}}{{.Name}}={{.Count}}{{end}}' web");
  await t.do("job eval -detach web");
  await t.do("job stop -detach we");
  await t.do("job stop -detach web");
  await t.do("job start -detach web");
  await t.do("job start web");
  await t.do("job stop -purge -detach web");
}

async function canaryHealthy({ cluster }: Stage): Promise<void> {
  await cluster.until(async () => {
    const { data } = await cluster.api.get<{ TaskGroups: Record<string, { HealthyAllocs: number }> }>(
      "/v1/job/web/deployment",
    );
    return data.TaskGroups["web"]?.HealthyAllocs === 1;
  });
}

async function successful({ cluster }: Stage): Promise<void> {
  await cluster.until(async () => {
    const { data } = await cluster.api.get<{ Status: string }>("/v1/job/web/deployment");
    return data.Status === "successful";
  });
}

async function jobKinds(stage: Stage): Promise<void> {
  const { transcript: t, cluster } = stage;
  writeFileSync("big.hcl", BIG);
  await t.look("job plan big.hcl");
  await t.do("job run -detach big.hcl");
  await stage.cluster.until(async () => (await t.quietly("eval list -job big")).includes("blocked"));
  await t.look("job status big");
  await t.look("job why big");
  await t.look("job domains big");
  await t.look("image list");
  await t.do("image push -archive absent.tar app:1");
  await t.do("job rebalance big");
  const evaluation = await t.quietly("eval list -job big -status blocked -t '{{range .}}{{.ID}}{{end}}'");
  await t.look(`eval status ${evaluation.slice(0, 8)}`);
  await t.quietly("job stop -purge -detach big");
  writeFileSync("lxc.hcl", BIG.replaceAll(/big|mock_driver/g, "lxc"));
  const node = await t.quietly("node status -t '{{range .}}{{.ID}}{{end}}'");
  await t.quietly(`node eligibility -disable ${node}`);
  await t.quietly("job run -detach lxc.hcl");
  await cluster.until(async () => (await t.quietly("eval list -job lxc")).includes("blocked"));
  await t.look("job why lxc");
  await t.quietly(`node eligibility -enable ${node}`);
  await t.quietly("job stop -purge -detach lxc");
  writeFileSync("crash.hcl", CRASH);
  await t.quietly("job run -detach crash.hcl");
  await cluster.until(async () => /has failed[^]*exited with code/.test(await t.quietly("job why crash")));
  await t.do("job why crash");
  await t.quietly("job stop -purge -detach crash");
  writeFileSync("batch.hcl", BATCH);
  await t.do("job run batch.hcl");
  await t.do("job dispatch -priority 80 -meta who=me batch");
  await t.do("job dispatch -meta who=me batch missing.txt");
  await t.do("job dispatch batch");
  await cluster.until(async () => /Dead\n0 +0 +1/.test(await t.quietly("job status batch")));
  await t.look("job status batch");
  await t.look("job runs batch");
  await t.do("job runs batch dispatch");
  await t.look("job timeline batch");
  await t.do("job status batch/dispatch-");
  writeFileSync("cron.hcl", CRON);
  await t.do("job run cron.hcl");
  await t.do("job status cron");
  await t.do("job periodic force -detach cron");
  await cluster.until(async () => /Dead\n0 +0 +1/.test(await t.quietly("job status cron")));
  await t.look("job status cron");
  await t.do("job stop -detach cron");
  await t.do("job status -short cron");
  await t.quietly("job stop -purge -detach cron");
  await t.quietly("job stop -purge -detach batch");
  writeFileSync("scaled.hcl", SCALED);
  await t.quietly("job run -detach scaled.hcl");
  await t.look("scaling policy list");
  const policy = await t.quietly("scaling policy list -t '{{range .}}{{.ID}}{{end}}'");
  await t.do(`scaling policy info ${policy.slice(0, 8)}`);
  await t.do("job scale -detach scaled 9");
  await t.quietly("job stop -purge -detach scaled");
}

async function allocations(stage: Stage): Promise<void> {
  const { transcript: t, cluster } = stage;
  writeFileSync("shell.hcl", SHELL);
  await t.quietly("job run -detach shell.hcl");
  await running(stage, "shell", 1);
  const id = await firstAllocation(stage, "shell");
  const short = id.slice(0, 8);
  await cluster.until(async () => (await t.quietly(`alloc status ${short}`)).includes("= healthy"));
  await t.look("job allocs shell");
  await t.look(`alloc status ${short}`);
  await t.do(`alloc status -short ${short}`);
  await t.look(`alloc status -verbose ${short}`);
  await cluster.until(async () => (await t.quietly(`alloc logs ${short}`)).includes("ready"));
  await t.do(`alloc logs ${short}`);
  await t.do("alloc logs -job shell main");
  await t.do(`alloc logs ${short} other`);
  await t.do("job logs -grep=no-such-line shell");
  await t.do(`alloc exec -i=false -t=false ${short} /bin/echo hello`);
  await t.do(`alloc exec -i=false -t=false -job shell /bin/sh -c 'exit 3'`);
  await t.do("job action -job=shell -i=false -t=false greet");
  await t.look(`alloc fs ${short}`);
  await t.do(`alloc fs ${short} alloc/logs/main.stdout.0`);
  await t.do(`alloc fs -stat ${short} alloc`);
  await t.do(`alloc signal -s SIGHUP ${short}`);
  await cluster.until(async () => (await t.quietly(`alloc logs ${short}`)).includes("got SIGHUP"));
  await t.do(`alloc logs -tail -n 1 ${short}`);
  await t.do(`alloc restart ${short}`);
  await cluster.until(async () => (await t.quietly(`alloc status ${short}`)).includes("Restart Signaled"));
  await cluster.until(async () => (await t.quietly(`alloc status ${short}`)).split(" Started  ").length === 3);
  await t.do("job restart -yes -on-error fail -batch-size 50% shell");
  await t.do("job restart -on-error never shell");
  await t.do("job restart -batch-size 0% shell");
  await t.do("alloc exec -e none -i=false -t=false -job -group other shell /bin/true");
  await t.do(`alloc exec -e ab ${short} /bin/true`);
  const withStatistics = `alloc status -short -stats ${short}`;
  await cluster.until(async () => /^main {2}/m.test(await t.quietly(withStatistics)));
  await t.look(withStatistics);
  await t.do(`alloc fs -n 1 ${short} alloc/logs/main.stdout.0`);
  await t.do(`alloc checks ${short}`);
  await t.do("alloc status ffffffff");
  await t.do(`alloc stop -detach ${short}`);
  await t.quietly("job stop -purge -detach shell");
}

async function services(stage: Stage): Promise<void> {
  const { transcript: t, cluster } = stage;
  await t.do("service list");
  writeFileSync("web.hcl", WEB(1));
  await t.quietly("job run -detach web.hcl");
  await running(stage, "web", 2);
  await cluster.until(async () => (await t.quietly("service info -json web")).split("AllocID").length === 3);
  await t.look("service list");
  await t.look("service info web");
  await t.look("service info -verbose web");
  const ids = await t.quietly("service info -t '{{range .}}{{.ID}} {{end}}' web");
  await t.do(`service delete web ${ids.split(" ")[0] ?? ""}`);
  await t.do("service info nope");
  await t.quietly("job stop -purge -detach web");
}

async function deployments(stage: Stage): Promise<void> {
  const { transcript: t } = stage;
  writeFileSync("web.hcl", WEB(1));
  await t.quietly("job run -detach web.hcl");
  await running(stage, "web", 2);
  await successful(stage);
  writeFileSync("web.hcl", WEB(2));
  await t.quietly("job run -detach web.hcl");
  await canaryHealthy(stage);
  const id = (await t.quietly("job deployments -latest -t '{{.ID}}' web")).slice(0, 8);
  await t.look("deployment list -filter 'Status == `running`'");
  await t.look(`deployment status ${id}`);
  await t.do(`deployment pause ${id}`);
  await t.do(`deployment resume -detach ${id}`);
  await t.do(`deployment unblock -detach ${id}`);
  await t.do(`deployment promote -detach ${id}`);
  await successful(stage);
  await t.do(`deployment fail -detach ${id}`);
  // How many evaluations earlier jobs of this name needed depends on the machine.
  const whole = await t.quietly("job deployments -latest -t '{{.ID}}' web");
  await t.look(`eval list -filter 'TriggeredBy == "job-register" and DeploymentID == "${whole}"'`);
  const evaluation = await t.quietly("eval list -job web -t '{{range .}}{{.ID}} {{end}}'");
  await t.look(`eval status ${(evaluation.split(" ")[0] ?? "").slice(0, 8)}`);
  await t.do(`eval delete -yes ${evaluation.split(" ")[0] ?? ""}`);
  await t.quietly("job stop -purge -detach web");
}

async function nodes(stage: Stage): Promise<void> {
  const { transcript: t, cluster } = stage;
  writeFileSync("scaled.hcl", SCALED);
  await t.quietly("job run -detach scaled.hcl");
  await running(stage, "scaled", 1);
  await t.look("node status");
  await t.look("node status -allocs");
  if (!/ {2}OS {2}/.test(await t.quietly("node status -os"))) throw new Error("-os shows no operating system");
  await t.do("node status -quiet");
  await t.do("node status -per-page 5");
  const id = await t.quietly("node status -t '{{range .}}{{.ID}}{{end}}'");
  const short = id.slice(0, 8);
  await t.look(`node status ${short}`);
  await cluster.until(async () => /^CPU Stats$/m.test(await t.quietly(`node status -stats ${short}`)));
  await t.look(`node status -stats ${short}`);
  await t.do(`node eligibility -disable ${short}`);
  await t.do(`node eligibility -enable ${short}`);
  await t.do(`node eligibility ${short}`);
  await t.do(`node meta apply -node-id ${short} rack=r1 unwanted=x`);
  await t.do(`node meta apply -node-id ${short} -unset unwanted`);
  await t.do(`node meta read -node-id ${short}`);
  await nodeIdentities(stage, short);
  await t.do("node add edge-1");
  await t.do("node config -servers");
  await t.do("node config -update-servers");
  await t.do("node config");
  await t.do(`node drain -enable -yes -deadline 1m -m 'new kernel' -meta ticket=42 ${short}`);
  await t.do(`node drain -disable -yes ${short}`);
  await t.quietly("job stop -purge -detach scaled");
  await t.do("node drain -enable -yes");
  await t.do("node status ffffffff");
  await t.quietly(`node eligibility -enable ${short}`);
  await t.look("node pool list");
  await t.do("node pool init");
  await t.do("node pool apply pool.nomad.hcl");
  await t.do("node pool delete example");
  writeFileSync("pool.hcl", POOL);
  await t.do("node pool apply pool.hcl");
  await t.do("node pool info gpu");
  await t.do("node pool nodes gpu");
  await t.look("node pool nodes default");
  await t.do("node pool jobs gpu");
  await t.do("node pool delete gpu");
  await t.do("node pool info gpu");
}

async function accessControl({ transcript: t }: Stage): Promise<void> {
  await t.do("acl bootstrap");
  await t.do("acl policy list");
  writeFileSync("policy.hcl", 'namespace "default" {\n  policy = "read"\n}\n');
  await t.do("acl policy apply -description 'May look' readers policy.hcl");
  await t.look("acl policy list");
  await t.do("acl policy info readers");
  await t.do("acl policy self");
  await t.do("acl token create -name me -policy readers -ttl 8h");
  const accessor = await t.quietly("acl token list -filter 'Name == `me`' -t '{{range .}}{{.AccessorID}}{{end}}'");
  const secret = await t.quietly(`acl token info -t '{{.SecretID}}' ${accessor}`);
  await t.look(`acl policy self -token ${secret}`);
  await t.look("acl token list");
  await t.do(`acl token update -name us ${accessor}`);
  await t.do(`acl token info ${accessor}`);
  await t.do("acl token self");
  await t.do("acl role create -name viewers -policy readers");
  const role = await t.quietly("acl role list -t '{{range .}}{{.ID}}{{end}}'");
  await t.look("acl role list");
  await t.do(`acl role update -description 'All who look' ${role}`);
  await t.do(`acl role info ${role}`);
  await t.do("acl role info viewers");
  await t.do("acl role info nobody");
  await t.do(`acl role delete ${role}`);
  writeFileSync("method.json", '{ "OIDCDiscoveryUrl": "https://id.example" }');
  await t.do("acl auth-method create -name id -type OIDC -config @method.json");
  writeFileSync(
    "method.json",
    '{ "JWKSURL": "https://id.example/keys", "BoundAudiences": ["steppe"], "ClaimMappings": { "team": "team" } }',
  );
  await t.do("acl auth-method create -name ci -type JWT -token-locality local -max-token-ttl 1h -config @method.json");
  await t.do("acl auth-method delete ci");
  await t.do(`acl token delete ${accessor}`);
  await t.do(`acl token block ${await t.quietly("acl token create -global -policy readers -t {{.AccessorID}}")}`);
  await t.do("acl policy delete readers");
  await t.do("job status -token 00000000-1111-2222-3333-444444444444");
}

async function objects({ transcript: t }: Stage): Promise<void> {
  await t.look("namespace list");
  await t.do("namespace apply -description 'Of the shop' shop");
  await t.look("namespace list");
  await t.do("namespace status shop");
  writeFileSync("shop.hcl", SHOP);
  await t.do("namespace apply shop.hcl");
  await t.do("namespace apply -description 'Of the shop' shop");
  await t.do("namespace status -json shop");
  writeFileSync("shop", '{ "Name": "shop", "Capabilities": { "EnabledTaskDrivers": ["exec"] } }');
  await t.do("namespace apply -json shop");
  await t.do("namespace status shop");
  writeFileSync("shop.hcl", 'name = "shop"\ncapabilities {\n  task_drivers = ["exec"]\n}\n');
  await t.do("namespace apply shop.hcl");
  await t.do("namespace delete shop");
  await t.do("namespace status shop");
  await variables(t);
  await quotasAndVolumes(t);
}

async function variables(t: Transcript): Promise<void> {
  await t.do("var list");
  await t.do("var list -out table");
  await t.do("var init -json -quiet spec.json");
  await t.do("var put -in json -out table @spec.json");
  await t.do("var put -out none nomad/jobs/web user=admin password=secret");
  await t.do("var put nomad/jobs/web user=other");
  await t.do("var put -check-index 1 nomad/jobs/web user=other");
  await t.look("var list -out table");
  await t.do("var get nomad/jobs/web");
  await t.do("var get -out table nomad/jobs/web");
  await t.do("var get -item user nomad/jobs/web");
  await t.do("var get -out hcl nomad/jobs/web");
  await t.do("var get -out go-template -template '{{.Items.user}}' nomad/jobs/web");
  await t.do("var get -out go-template nomad/jobs/web");
  await t.do("var get -out terse nomad/jobs/web");
  await t.do("var list -out terse");
  await t.do("var list -out table -per-page 1");
  await t.do("var get -item nothing nomad/jobs/web");
  await t.do("var init");
  await t.do("var put -in json @spec.nv.hcl");
  await t.do("var put @missing.hcl");
  await t.do("var put -out none @spec.nv.hcl");
  await t.do("var put -in hcl some/path @spec.nv.hcl key2=mine");
  writeFileSync("typo.hcl", 'path = "some/path"\nitem {\n  a = "b"\n}\n');
  await t.do("var put @typo.hcl");
  await t.do("var lock -verbose nomad/jobs/web steppe-is-not-there 2>/dev/null || exit 3");
  await t.do("var lock -shell=false nomad/jobs/web /bin/true");
  await t.do("var lock nomad/jobs/web");
  await t.do("var purge nomad/jobs/web");
  await t.do("var get nomad/jobs/web");
}

async function quotasAndVolumes(t: Transcript): Promise<void> {
  await t.do("quota list");
  await t.do("quota init");
  await t.do("quota apply spec.hcl");
  await t.look("quota list");
  await t.look("quota status default-quota");
  await t.quietly("quota inspect default-quota");
  t.called.add("quota inspect");
  writeFileSync(
    "spec.hcl",
    'name = "default-quota"\nlimit {\n  region_limit {\n    storage {\n      disk = 1\n    }\n  }\n}\n',
  );
  await t.do("quota apply spec.hcl");
  writeFileSync(
    "spec.hcl",
    'name = "default-quota"\nlimit {\n  region = "global"\n  region_limit {\n    storage {\n      host_volumes = 1\n    }\n  }\n}\n',
  );
  await t.do("quota apply spec.hcl");
  await t.do("quota delete default-quota");
  await t.do("volume status");
  writeFileSync("volume.hcl", 'name = "data"\ntype = "host"\nplugin_id = "mkdir"\n');
  await t.do("volume create volume.hcl");
  await t.do("volume status");
  await t.do("volume register volume.hcl");
  await t.do("volume deregister data");
  await t.do("volume delete data");
  await t.do("volume init example.hcl");
  await t.do("volume create example.hcl");
  writeFileSync("volume.hcl", 'name = "data"\ntype = "csi"\n');
  await t.do("volume create volume.hcl");
  writeFileSync("volume.hcl", 'name = "data"\nmount_options {\n  fs_type = "ext4"\n}\n');
  await t.do("volume create volume.hcl");
  await t.look("volume status");
  await t.do("volume status -node-pool gpu");
  await t.do("volume claim list");
  await t.do("volume claim delete nope");
  await t.do("volume delete nope");
  await t.do("plugin status");
}

function csi({ transcript: t, cluster }: Stage): Promise<void> {
  return withFakeNode(cluster, async () => {
    await t.look("plugin status");
    await t.look("plugin status disks");
    await t.do("plugin status nope");
    await t.do("volume init -type csi csi.hcl");
    await t.do("volume create csi.hcl");
    writeFileSync("csi.hcl", readFileSync("csi.hcl", "utf8").replace("my-plugin", "disks"));
    await t.do("volume register csi.hcl");
    await t.do("volume create csi.hcl");
    await t.look("volume status -type csi");
    await t.look("volume status example");
    await t.do("volume snapshot create example monday");
    await t.do("volume snapshot list");
    await t.do("volume snapshot list -plugin disks");
    await t.do("volume snapshot delete disks snap-monday");
    await t.do("volume detach example storage");
    await t.do("volume deregister example");
    await t.do("volume delete -type csi example");
  });
}

async function operator({ transcript: t, cluster }: Stage): Promise<void> {
  await t.look("server members");
  await t.do("server join 127.0.0.1:1");
  await t.do("server force-leave nobody");
  await t.look("operator raft list-peers");
  await t.do("operator raft info nowhere");
  await t.do("operator raft logs -pretty nowhere");
  await t.do("operator raft state -pretty nowhere");
  await t.do("operator raft remove-peer -peer-id nobody");
  await t.do("operator raft transfer-leadership -peer-id nobody");
  await t.look("operator autopilot get-config");
  await t.do("operator autopilot set-config -cleanup-dead-servers=false");
  await t.look("operator autopilot health");
  await t.do("operator consul-datacenter dc1");
  await t.look("operator consul-datacenter");
  await t.do("operator consul-datacenter -remove");
  await t.look("operator scheduler get-config");
  await t.do("operator scheduler set-config -scheduler-algorithm spread");
  await t.look("operator root keyring list");
  await t.do("operator root keyring rotate -full");
  await t.do("operator root keyring remove 00000000-1111-2222-3333-444444444444");
  await gossipKeys(t);
  await t.do("operator snapshot save state.snap");
  await t.do("operator snapshot inspect state.snap");
  await t.do("operator recovery-key status");
  await t.do("operator recovery-key create recovery.key");
  await t.do("operator recovery-key create other.key");
  await t.do("operator recovery-key set spec.hcl");
  await t.do("operator snapshot save state.snap");
  await t.do("operator snapshot inspect -key recovery.key state.snap");
  await t.do("operator snapshot restore state.snap");
  await t.do("operator snapshot inspect spec.hcl");
  await t.do("operator snapshot restore nope.snap");
  await t.do("operator snapshot save nowhere/state.snap");
  await t.do("operator metrics -format xml");
  await t.do("operator api -X GET /v1/status/leader");
  await t.do("operator api -X GET /v1/nothing");
  await t.do("operator api -X GET -dryrun -filter 'Status == `running`' /v1/jobs");
  await t.do("operator debug -output bundle -duration 0s");
  for (const name of readdirSync("bundle")) expectWhole(join("bundle", name));
  await t.do("operator debug -duration 1s -interval 1s");
  await t.quietly("operator metrics");
  await t.quietly("operator metrics -format prometheus");
  t.called.add("operator metrics");
  await t.do("system gc");
  await t.do("system reconcile summaries");
  await t.do("ui");
  await t.do("ui web");
  await t.do("version");
  await t.do("agent-info");
  void cluster;
}

async function nodeIdentities({ transcript: t, cluster }: Stage, node: string): Promise<void> {
  const introduction = await t.quietly("node intro create -node-name n2 -ttl 1m");
  if (introduction.split(".").length !== 3) throw new Error(`no token lets a node in: ${introduction}`);
  await t.do("node intro create -ttl never");
  // A node that registered before there was a key has its identity with a heartbeat.
  await cluster.until(async () =>
    (await t.quietly(`node identity get ${node}`).catch(() => "")).includes("nomad_node_id"),
  );
  await t.do(`node identity renew ${node}`);
  await t.do("node adopt 00000000-1111-2222-3333-444444444444");
  await t.do("node adopt 0000");
  t.called.add("node identity get").add("node intro create");
}

async function gossipKeys(t: Transcript): Promise<void> {
  const next = Buffer.alloc(32, 2).toString("base64");
  await t.look("operator gossip keyring list");
  for (const verb of ["install", "use", "remove"]) await t.do(`operator gossip keyring ${verb} ${next}`);
  await t.do("operator gossip keyring install x");
  if (Buffer.from(await t.quietly("operator keygen"), "base64").length !== 32) throw new Error("no key was made");
  t.called.add("operator gossip keyring generate");
}

/** Servers and nodes, the latter through a server, have answered everything. */
function expectWhole(bundle: string): void {
  const failures = join(bundle, "errors.txt");
  if (existsSync(failures)) throw new Error(readFileSync(failures, "utf8"));
}

async function help({ transcript: t }: Stage): Promise<void> {
  await t.do("job run -help");
  await t.do("operator raft -help");
  await t.do("-token x job status");
  await t.do("operator client-state");
  await t.do("sentinel apply policy.sentinel");
  await t.do("setup consul");
  await t.do("setup vault -dry-run -jwks-url https://steppe.example.com/.well-known/jwks.json");
  writeFileSync("agent.hcl", 'server {\n  enabled = true\n}\ndata_dir = "/var/lib/steppe"\n');
  await t.do("config validate agent.hcl");
  writeFileSync("agent.hcl", "servr {\n  enabled = true\n}\n");
  await t.do("config validate agent.hcl");
}

const CRASH = `job "crash" {
  group "main" {
    restart { attempts = 0 }
    reschedule {
      attempts  = 0
      unlimited = false
    }
    task "main" {
      driver = "mock_driver"
      config {
        run_for   = "1ms"
        exit_code = 3
      }
    }
  }
}
`;

const SHOP = `name = "shop"
description = "Out of a file"
capabilities {
  enabled_task_drivers  = ["docker", "exec"]
  disabled_task_drivers = ["raw_exec"]
}
node_pool_config {
  default = "default"
  allowed = ["default", "gpu"]
}
meta {
  owner = "us"
}
`;

const POOL = `node_pool "gpu" {
  description = "with graphics cards"
  meta {
    team = "ml"
  }
  scheduler_config {
    scheduler_algorithm             = "spread"
    memory_oversubscription_enabled = true
  }
}
`;

const BATCH = `job "batch" {
  type = "batch"
  parameterized { meta_required = ["who"] }
  group "batch" {
    task "main" {
      driver = "mock_driver"
      config { run_for = "10ms" }
    }
  }
}
`;

const CRON = `job "cron" {
  type = "batch"
  periodic { crons = ["0 3 * * *"] }
  group "cron" {
    task "main" {
      driver = "mock_driver"
      config { run_for = "10ms" }
    }
  }
}
`;

const SCALED = `job "scaled" {
  group "g" {
    scaling {
      min = 1
      max = 5
    }
    task "main" {
      driver = "mock_driver"
      config { run_for = "24h" }
    }
    update { min_healthy_time = "0s" }
  }
}
`;

async function mesh({ transcript: t }: Stage): Promise<void> {
  await t.look("intention list");
  await t.do("intention check web db");
  await t.do("intention allow web db -description 'reads the orders'");
  await t.do("intention deny * db");
  await t.do("intention allow * *");
  await t.do("intention allow web* db");
  await t.do("intention allow web");
  await t.do("intention create web db");
  await t.do("intention allow -namespace shop web db");
  await t.look("intention list");
  await t.do("intention check web db");
  await t.do("intention check api db");
  await t.do("intention delete * db");
  await t.do("intention delete * db");
  await t.do("mesh ca set-config");
  await t.do("mesh ca set-config -leaf-ttl 10m");
  await t.do("mesh ca set-config -leaf-ttl 24h");
  await t.do("mesh ca rotate");
  await t.look("mesh ca status");
  await t.do("mesh ca rotate -revoke");
}

export const areas: Readonly<Record<string, (stage: Stage) => Promise<void>>> = {
  ...{ nodes, "job-files": jobFiles, "job-life": jobLife, "job-kinds": jobKinds, allocations, services, deployments },
  ...{ "access-control": accessControl, objects, mesh, operator, csi, help },
};
