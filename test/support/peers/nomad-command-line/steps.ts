import { generateKeyPairSync, sign } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "@jest/globals";

import { FAKE_NODE, type FakeNode, withFakeNode } from "../../csi/fake-node.js";
import { until } from "../../until.js";
import type { NomadCommand } from "./nomad-command.js";
import { ownFields } from "./own-fields.js";

const WEB = `variables {
  release = "one"
  canary  = 0
}
job "web" {
  group "g" {
    update {
      min_healthy_time = "0s"
      health_check     = "task_states"
      canary           = var.canary
    }
    scaling { max = 3 }
    network {
      port "http" {}
    }
    service {
      name     = "web"
      provider = "nomad"
      port     = "http"
      check {
        name     = "open"
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "trap 'echo hangup' HUP; echo release \${var.release}; while true; do sleep 600 & wait; done"]
      }
      action "greet" {
        command = "/bin/echo"
        args    = ["hello"]
      }
    }
  }
}`;

const batch = (name: string, block: string, more = ""): string => `job "${name}" {
  type = "batch"
  ${block}
  group "g" {
    ${more}
    task "main" {
      driver = "mock_driver"
      config { run_for = "10ms" }
    }
  }
}`;

const FIRST_ID = "-t '{{(index . 0).ID}}'";

async function accessControl(nomad: NomadCommand): Promise<void> {
  nomad.env["NOMAD_TOKEN"] = await nomad.expect("acl bootstrap -t {{.SecretID}}");
  nomad.write("policy.hcl", 'namespace "default" {\n  policy = "read"\n}\n');
  await nomad.expect("acl policy apply readers policy.hcl", /successfully wrote/i);
  await nomad.expect("acl policy list", "readers");
  await nomad.expect("acl policy info readers", 'policy = "read"');
  const role = await nomad.expect("acl role create -name=viewers -policy=readers -t {{.ID}}");
  await nomad.expect(`acl role update -description=Ours ${role}`, "Ours");
  await nomad.expect("acl role list", "viewers");
  await nomad.expect("acl role info -by-name viewers", "readers");
  const token = JSON.parse(
    await nomad.expect("acl token create -name=me -policy=readers -role-name=viewers -ttl=1h -json"),
  );
  await nomad.expect(`acl token update -name=us ${token.AccessorID}`, "= us");
  await nomad.expect(`acl token info ${token.AccessorID}`, "viewers");
  await nomad.expect("acl token list", token.AccessorID);
  await nomad.expect(`acl token self -token=${token.SecretID}`, "= us");
  await nomad.expect(`acl policy self -token=${token.SecretID}`, "readers");
  await logins(nomad);
  await nomad.expect(`acl token delete ${token.AccessorID}`, /successfully deleted/i);
  await nomad.expect(`acl role delete ${role}`, /successfully deleted/i);
  await nomad.expect("acl policy delete readers", /successfully deleted/i);
}

async function logins(nomad: NomadCommand): Promise<void> {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  const JWTValidationPubKeys = [publicKey.export({ type: "spki", format: "pem" })];
  nomad.write("method.json", JSON.stringify({ JWTValidationPubKeys, BoundAudiences: ["a"], SigningAlgs: ["EdDSA"] }));
  await nomad.expect(
    "acl auth-method create -name=ci -type=JWT -token-locality=local -max-token-ttl=1h -config=@method.json",
    "ci",
  );
  await nomad.expect("acl auth-method update -max-token-ttl=2h ci", "2h0m0s");
  await nomad.expect("acl auth-method info ci", "JWT");
  await nomad.expect("acl auth-method list", "ci");
  const rule = await nomad.expect(
    "acl binding-rule create -auth-method=ci -bind-type=role -bind-name=viewers -t {{.ID}}",
  );
  await nomad.expect(`acl binding-rule update -description=Ours ${rule}`, "Ours");
  await nomad.expect(`acl binding-rule info ${rule}`, "viewers");
  await nomad.expect("acl binding-rule list", rule);
  const claims = { sub: "me", aud: "a", iat: Math.floor(Date.now() / 1000), exp: Math.floor(Date.now() / 1000) + 600 };
  const signed = [{ alg: "EdDSA" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const signature = sign(null, Buffer.from(signed), privateKey).toString("base64url");
  await nomad.expect(`login -method=ci -login-token=${signed}.${signature}`, "Successfully logged in");
  await nomad.expect(`acl binding-rule delete ${rule}`, /successfully deleted/i);
  await nomad.expect("acl auth-method delete ci", /successfully deleted/i);
}

async function jobs(nomad: NomadCommand): Promise<void> {
  await nomad.waitFor("node status", / ready/);
  nomad.write("web.hcl", WEB);
  await nomad.expect("job validate web.hcl", "Job validation successful");
  await nomad.expect("job plan web.hcl", "All tasks successfully allocated", 1);
  await nomad.expect("job run web.hcl", "Deployment completed successfully");
  for (const line of ["job status web", "status web", "job allocs web"]) await nomad.expect(line, /run +running/);
  await nomad.expect("job inspect -hcl web", 'job "web"');
  await nomad.expect("job tag apply -name=first web", "tagged");
  await nomad.expect("job history web", "first");
  await nomad.expect("job eval -detach web", "Created eval ID");
  const evaluation = await nomad.expect(`eval list ${FIRST_ID}`);
  await nomad.expect(`eval status ${evaluation}`, "web");
  const policy = await nomad.expect(`scaling policy list ${FIRST_ID}`);
  await nomad.expect(`scaling policy info ${policy}`, /Max += 3/);
  await nomad.expect("job scale -detach web 1", "Evaluation ID");
  await nomad.expect("job scaling-events web", /^g +1 +1 /m);
  nomad.write("batch.hcl", batch("batch", "parameterized {}"));
  await nomad.expect("run batch.hcl", "Job registration successful");
  await nomad.expect("job dispatch -detach batch", "batch/dispatch-");
  nomad.write("cron.hcl", batch("cron", 'periodic { crons = ["0 3 1 1 *"] }'));
  await nomad.expect("job run cron.hcl", "Approximate next launch time");
  await nomad.expect("job periodic force -detach cron", "Force periodic successful");
  for (const [stop, start] of [
    ["job stop", "job start"],
    ["stop", "start"],
  ]) {
    await nomad.expect(`${stop} -yes cron`);
    await nomad.expect(`${start} cron`, "Job start successful");
  }
}

async function allocations(nomad: NomadCommand): Promise<void> {
  const id = await nomad.expect(`job allocs ${FIRST_ID} web`);
  await nomad.waitFor(`alloc logs ${id}`, /^release one$/);
  await nomad.follow(`alloc logs -f ${id}`, /release one/);
  await nomad.expect(`alloc fs ${id}`, "alloc/");
  await nomad.expect(`alloc fs ${id} alloc/logs/main.stdout.0`, /^release one$/);
  await nomad.expect(`alloc fs -tail -n 1 ${id} alloc/logs/main.stdout.0`, /^release one$/);
  await nomad.waitFor(`alloc status -stats ${id}`, /Memory Stats/);
  await nomad.waitFor(`alloc checks ${id}`, /Name += +open/);
  for (const exec of ["alloc exec", "exec"])
    await nomad.expect(`${exec} ${id} /bin/sh -c 'echo in; exit 3'`, /^in$/, 3);
  for (const action of ["job action", "action"]) await nomad.expect(`${action} -job=web -alloc=${id} greet`, /^hello$/);
  // Before the restarts, which remove the instance for a moment.
  await nomad.waitFor("service list", /^web /m);
  await nomad.waitFor("service info web", /127\.0\.0\.1:/);
  await nomad.expect(
    `service delete web ${await nomad.expect(`service info ${FIRST_ID} web`)}`,
    /successfully deleted/i,
  );
  await nomad.expect(`alloc signal -s SIGHUP ${id}`);
  await nomad.waitFor(`alloc logs ${id}`, /hangup/);
  await nomad.expect(`alloc restart ${id}`);
  await nomad.waitFor(`alloc status ${id}`, /"main" is "running"[^]*Total Restarts = 1/);
  await nomad.expect("job restart -yes -on-error=fail web", "Job restarted successfully");
  await nomad.expect(`alloc pause ${id} main`, "Enterprise only", 1);
  await nomad.expect(`ui -show-url ${id}`, `/ui/allocations/${id}`);
  await nomad.expect(`alloc stop -detach ${id}`, /^[0-9a-f-]{36}$/);
  await nomad.waitFor("job allocs web", /(?=[^]*stop +complete)[^]*run +running/);
}

async function deployments(nomad: NomadCommand): Promise<void> {
  const deploy = async (release: string): Promise<string> => {
    await nomad.expect(`job run -detach -var canary=1 -var release=${release} web.hcl`);
    await nomad.waitFor("job deployments -latest web", /Status += running[^]*^g +false +1 +1 +1 +1 /m);
    return nomad.expect("job deployments -latest -t {{.ID}} web");
  };
  const id = await deploy("two");
  await nomad.expect("deployment list", id.slice(0, 8));
  await nomad.expect(`deployment pause ${id}`, "paused");
  await nomad.expect(`deployment status ${id}`, /Status += paused/);
  await nomad.expect(`deployment resume -detach ${id}`, "resumed");
  await nomad.expect(`deployment unblock -detach ${id}`, "not blocked", 1);
  await nomad.expect(`deployment promote -detach ${id}`);
  await nomad.waitFor(`deployment status ${id}`, /successful/);
  const promoted = await deploy("three");
  await nomad.expect("job promote -detach web");
  await nomad.waitFor(`deployment status ${promoted}`, /successful/);
  await nomad.expect(`deployment fail -detach ${await deploy("four")}`, "failed");
  await nomad.expect("job revert -detach web first", "Evaluation ID");
  await nomad.expect("job tag unset -name=first web", "removed");
  await nomad.expect("job stop -purge -detach web");
}

async function objects(nomad: NomadCommand): Promise<void> {
  await nomad.expect("quota init", "spec.hcl");
  nomad.write("spec.hcl", readFileSync(join(nomad.directory, "spec.hcl"), "utf8").replace('"global"', '"dc1"'));
  await nomad.expect("quota apply spec.hcl", /successfully applied/i);
  await nomad.expect("quota list", "default-quota");
  await nomad.expect("quota inspect default-quota", '"CPU": 2500');
  await nomad.expect("quota status default-quota", "2500");
  await nomad.expect("quota delete default-quota", /successfully deleted/i);
  await nomad.expect("namespace apply -description=Ours team", /successfully applied/i);
  for (const line of ["list", "status team", "inspect team"]) await nomad.expect(`namespace ${line}`, "Ours");
  await nomad.expect("namespace delete team", /successfully deleted/i);
  await nomad.expect("node pool init", "pool.nomad.hcl");
  await nomad.expect("node pool apply pool.nomad.hcl", /successfully applied/i);
  for (const line of ["list", "info example"]) await nomad.expect(`node pool ${line}`, "example");
  await nomad.expect("node pool jobs default", "cron");
  await nomad.expect("node pool nodes default", "server-1");
  await nomad.expect("node pool delete example", /successfully deleted/i);
  await nomad.expect("var init", "spec.nv.hcl");
  await nomad.expect("var put app user=me", '"user": "me"');
  await nomad.expect("var get -item=user app", /^me$/);
  await nomad.expect("var list -out=terse", /^app$/);
  await nomad.expect("var lock lock echo held", "held");
  await nomad.expect("var purge app", /successfully purged/i);
}

async function volumes(nomad: NomadCommand): Promise<void> {
  await nomad.expect("volume init -type=host", "volume.hcl");
  const modes = 'access_mode = "single-node-writer"\nattachment_mode = "file-system"';
  const node = await nomad.expect("node status -quiet");
  const common = `type = "host"\nnode_id = "${node}"\ncapability {\n${modes}\n}`;
  nomad.write("created.hcl", `name = "created"\nplugin_id = "mkdir"\n${common}`);
  await nomad.expect("volume create created.hcl", "Created host volume");
  nomad.write("registered.hcl", `name = "registered"\nhost_path = "${nomad.directory}"\n${common}`);
  const registered = (await nomad.expect("volume register registered.hcl", "Registered")).split(" ").at(-1);
  await nomad.expect("volume status", /created/);
  await nomad.expect(`volume status -type=host ${registered}`, nomad.directory);
  nomad.write(
    "sticky.hcl",
    batch("sticky", "", `volume "v" {\ntype = "host"\nsource = "created"\nsticky = true\n${modes}\n}`),
  );
  await nomad.expect("job run sticky.hcl");
  await nomad.expect(
    `volume claim delete -y ${await nomad.expect(`volume claim list ${FIRST_ID}`)}`,
    /successfully deleted/i,
  );
  await nomad.expect(`volume delete -type=host ${registered}`, /successfully deleted/i);
  await nomad.expect("plugin status", "No CSI plugins");
  const cluster = { address: nomad.env["NOMAD_ADDR"]!, token: nomad.env["NOMAD_TOKEN"] };
  await withFakeNode(cluster, (fake) => csiVolumes(nomad, fake, modes));
}

async function csiVolumes(nomad: NomadCommand, { send }: FakeNode, modes: string): Promise<void> {
  await nomad.expect("plugin status", /disks +example.com +1\/0/);
  await nomad.expect("plugin status -verbose disks", "CREATE_DELETE_SNAPSHOT");
  const file = `id = "disk"\nname = "disk"\ntype = "csi"\nplugin_id = "disks"\ncapability {\n${modes}\n}\n`;
  nomad.write("csi.hcl", `${file}secrets { password = "open-sesame" }\nmount_options { mount_flags = ["noatime"] }`);
  await nomad.expect("volume create csi.hcl", "Created external volume ext-disk with ID disk");
  await nomad.expect("volume status -type=csi -verbose", "ext-data");
  await nomad.expect("volume snapshot create -secret k=v disk monday", "snap-monday");
  await nomad.expect("volume snapshot list -plugin=disks", "snap-1");
  await nomad.expect("volume snapshot delete disks snap-monday");
  const volume = `volume "v" {\ntype = "csi"\nsource = "disk"\n${modes}\n}`;
  const task = 'task "t" {\ndriver = "fake"\nconfig {}\nvolume_mount {\nvolume = "v"\ndestination = "/v"\n}\n}';
  nomad.write("user.hcl", `job "user" {\ntype = "batch"\ngroup "g" {\n${volume}\n${task}\n}\n}`);
  await nomad.expect("job run user.hcl");
  const claim = { AllocID: await nomad.expect(`job allocs ${FIRST_ID} user`), VolumeID: "disk" };
  await until(async () => ((await send("csi/claim", claim)) as { Status: string }).Status === "ready", "the claim");
  const TaskStates = { t: { State: "running" } };
  await send("allocations", { Allocs: [{ ID: claim.AllocID, ClientStatus: "running", TaskStates }] });
  await nomad.expect("volume status disk", /flags: \[REDACTED\][^]*running/);
  await nomad.expect(`alloc status -verbose ${claim.AllocID}`, /CSI Volumes:[^]*example.com/);
  await nomad.expect(`node status -verbose ${FAKE_NODE}`, /CSI Volumes\n[^]*single-node-writer/);
  await nomad.expect("volume delete disk", "volume in use", 1);
  await nomad.expect("job stop -purge -detach user");
  await send("allocations", { Allocs: [{ ID: claim.AllocID, ClientStatus: "complete" }] });
  await nomad.expect(`volume detach disk ${FAKE_NODE}`);
  await nomad.expect("volume deregister disk", "Successfully deregistered");
  nomad.write("csi.hcl", `${file}external_id = "ext-disk"`);
  await nomad.expect("volume register csi.hcl");
  await nomad.expect("volume delete -secret k=v disk", "Successfully deleted");
}

async function nodes(nomad: NomadCommand): Promise<void> {
  const id = await nomad.expect("node status -quiet");
  expect(await nomad.expect(`node status -stats -verbose ${id}`, "CPU Stats")).not.toMatch(/^error/im);
  await nomad.expect(`node meta apply -node-id=${id} rack=r1`);
  await nomad.expect("node meta read", /rack += r1/);
  await nomad.waitFor(`node identity get ${id}`, /nomad_node_id/);
  await nomad.expect(`node identity renew ${id}`);
  await nomad.expect("node intro create -ttl=100h", "eyJ");
  await nomad.expect("node config -servers", "127.0.0.1:");
  await nomad.expect("node eligibility -disable -self", "ineligible");
  await nomad.expect("node drain -enable -yes -self", "Drain complete");
  await nomad.expect("node eligibility -enable -self", ": eligible");
}

async function operator(nomad: NomadCommand): Promise<void> {
  await nomad.expect("agent-info", "raft");
  await nomad.expect("server members", /server-1\.dc1 .* alive +true/);
  const [, port] = /127\.0\.0\.1 +(\d+)/.exec(await nomad.expect("server members"))!;
  await nomad.expect(`server join 127.0.0.1:${port}`, "this server itself", 1);
  // The server logs a warning for each of these calls.
  const warn = "server force-leave server-1.dc1";
  await nomad.expect(warn);
  await nomad.follow("monitor", /\[WARN\].*force-leave/, warn);
  await nomad.follow("monitor -json", /^\{.*force-leave/m, warn);
  await nomad.expect("monitor export -on-disk", "force-leave");
  await nomad.expect("operator api -X GET /v1/regions", '["dc1"]');
  await nomad.expect("operator metrics", "Gauges");
  await nomad.expect("operator autopilot set-config -max-trailing-logs=99", "Configuration updated");
  await nomad.expect("operator autopilot get-config", "MaxTrailingLogs = 99");
  await nomad.waitFor("operator autopilot health", /Healthy: true/);
  await nomad.expect("operator scheduler set-config -pause-eval-broker=true", "updated");
  await nomad.expect("operator scheduler get-config", /Pause Eval Broker += true/);
  await nomad.expect("eval delete -yes -filter 'JobID == `sticky`'", /successfully deleted/i);
  await nomad.expect("operator scheduler set-config -pause-eval-broker=false");
  const [, id] = /server-1\.dc1 +(\S+)/.exec(await nomad.expect("operator raft list-peers", "leader"))!;
  await nomad.expect(`operator raft transfer-leadership -peer-id=${id}`);
  await nomad.expect("operator raft remove-peer -peer-id=nobody", "not found in the Raft configuration", 1);
  await nomad.expect("system gc");
  await nomad.expect("system reconcile summaries");
  await nomad.expect("setup vault -check", "is ready");
  await nomad.expect(
    "operator debug -duration=1s -interval=1s -pprof-interval=1s -output=debug",
    "Created debug directory",
  );
  const bundle = join(nomad.directory, "debug", readdirSync(join(nomad.directory, "debug"))[0]);
  expect(existsSync(join(bundle, "cluster/members.json"))).toBe(true);
}

async function keysAndSnapshots(nomad: NomadCommand): Promise<void> {
  const key = await nomad.expect("operator gossip keyring generate");
  const old = Buffer.alloc(32, 1).toString("base64");
  for (const line of [`install ${key}`, `use ${key}`, `remove ${old}`])
    await nomad.expect(`operator gossip keyring ${line}`);
  expect(await nomad.expect("operator gossip keyring list", key)).not.toContain(old);
  await nomad.expect("operator root keyring rotate -prepublish=1h", "prepublished");
  const [, id] = /^(\S+) +prepublished/m.exec(await nomad.expect("operator root keyring list -verbose", "active"))!;
  await nomad.expect(`operator root keyring remove -force ${id}`, "Removed");
  await nomad.expect("var put kept a=before");
  await nomad.expect("operator snapshot save state.snap", "State file written");
  await nomad.expect("var purge kept");
  await nomad.expect("operator snapshot restore state.snap", "Snapshot Restored");
  await nomad.waitFor("var get -item=a kept", /^before$/);
}

async function consulSetup(nomad: NomadCommand): Promise<void> {
  const consul = `http://${nomad.env["CONSUL_HTTP_ADDR"]}/v1/acl`;
  const headers = { Authorization: `Bearer ${nomad.env["NOMAD_TOKEN"]}` };
  nomad.env["CONSUL_HTTP_TOKEN"] = nomad.env["NOMAD_TOKEN"];
  await nomad.expect(`setup consul -y -jwks-url=${nomad.env["NOMAD_ADDR"]}/.well-known/jwks.json`);
  expect(await (await fetch(`${consul}/auth-methods`, { headers })).text()).toContain("nomad-workloads");
}

async function enterprise(nomad: NomadCommand): Promise<void> {
  const id = "11111111-2222-3333-4444-555555555555";
  for (const line of [
    "license get",
    "operator utilization",
    "sentinel list",
    "sentinel read p",
    "sentinel delete p",
    "sentinel apply -scope=submit-job p policy.hcl",
    "recommendation list",
    `recommendation info ${id}`,
    `recommendation apply ${id}`,
    `recommendation dismiss ${id}`,
  ])
    await nomad.expect(line, "Nomad Enterprise only endpoint", 1);
}

/** These commands send no request. Those that read Nomad's own storage format cannot read Steppe's. */
async function withoutServer(nomad: NomadCommand): Promise<void> {
  await nomad.expect("version", "Nomad v");
  await nomad.expect("job init -short", "example.nomad.hcl");
  await nomad.expect("fmt -check example.nomad.hcl");
  await nomad.expect("job validate example.nomad.hcl", "Job validation successful");
  nomad.write("agent.hcl", 'data_dir = "/var/lib/nomad"\nserver {\n  enabled = true\n}\n');
  await nomad.expect("config validate agent.hcl", "Configuration is valid");
  await nomad.expect("tls ca create", "nomad-agent-ca.pem");
  await nomad.expect("tls ca info nomad-agent-ca.pem", "Nomad Agent CA");
  await nomad.expect("tls cert create -cli", "global-cli-nomad.pem");
  await nomad.expect("tls cert info global-cli-nomad.pem", "cli.global.nomad");
  const snapshot = readFileSync(join(nomad.directory, "state.snap"));
  for (const verb of ["inspect", "state", "redact"])
    await nomad.expect(`operator snapshot ${verb} state.snap`, /error|failed/i, 1);
  expect(readFileSync(join(nomad.directory, "state.snap")).equals(snapshot)).toBe(true);
  const directory = JSON.parse(await nomad.expect("agent-info -json")).config.DataDir;
  for (const verb of ["info", "logs", "state"]) await nomad.expect(`operator raft ${verb} ${directory}`, "raft.db", 1);
  await nomad.expect("operator client-state nowhere", "failed to open", 1);
}

export const AREAS = [
  accessControl,
  jobs,
  allocations,
  deployments,
  ownFields,
  objects,
  volumes,
  nodes,
  operator,
  keysAndSnapshots,
  consulSetup,
  enterprise,
  withoutServer,
];
