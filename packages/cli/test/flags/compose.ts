// These nodes have no Docker, so nothing starts. test/system/compose runs a project.
import { mkdirSync, writeFileSync } from "node:fs";

import { expect } from "@jest/globals";

import type { Stage } from "./caller.js";

const FILE = "store/compose.yaml";
const TASK = { Name: "t", Driver: "mock_driver" };

const write = (volume = "data", password = "hunter2"): void => {
  mkdirSync("store", { recursive: true });
  writeFileSync("store.env", `TAG=7\nPASSWORD=${password}`);
  writeFileSync(
    FILE,
    `services:
  db: { image: "db:\${TAG:?}", environment: { PASSWORD: "\${PASSWORD}" }, volumes: ["${volume}:/data"] }
  debug: { image: debug:1, profiles: [tools] }
  seed: { image: seed:1, profiles: [first], restart: "no" }
volumes: { ${volume}: {} }`,
  );
};

async function composeFiles({ steppe }: Stage): Promise<void> {
  write();
  for (const [line, code] of [
    ["job validate", 0],
    ["job plan", 1],
    ["job run -output", 0],
  ] as const) {
    await steppe.fails(`${line} ${FILE}`, /compose.yaml:2: .*TAG/);
    await steppe.fails(`${line} -var a=b ${FILE}`, "-var would have no effect with a Compose file");
    const out = await steppe.ok(`${line} -env-file=store.env -profile=tools -project-name=other ${FILE}`, code);
    const text = (steppe.requests + out).replaceAll(/\s/g, "");
    for (const part of ['"image":"db:7"', '"Name":"debug"', '"ID":"other"']) expect(text).toContain(part);
    expect(text).not.toContain("hunter2");
    if (line === "job validate")
      expect((await steppe.run(`${line} -env-file=store.env ${FILE}`)).err).not.toMatch(/NODE_ID|store_data/);
    expect(steppe.requests).not.toMatch(/^(PUT|POST|DELETE) (?!\S*\/(plan|validate))/m);
  }
  await steppe.fails("job run -profile=tools web.hcl", "-profile would have no effect without a Compose file");
  writeFileSync("taken.json", JSON.stringify({ ID: "taken", TaskGroups: [{ Name: "g", Count: 0, Tasks: [TASK] }] }));
  await steppe.ok("job run -detach taken.json");
  await steppe.fails(`job run -env-file=store.env -project-name=taken ${FILE}`, '"taken" exists, and is no part');
  await steppe.ok("job stop -purge -detach taken");
}

async function composeStorage({ steppe }: Stage): Promise<void> {
  const [first, second] = await steppe.json("node status");
  const [plan, run] = ["job plan", "job run -detach"].map((command) => `${command} -env-file=store.env`);
  expect(await steppe.ok(`${plan} -node=${second.Name} ${FILE}`, 1)).toContain(
    `1. Create the volume "store_data", empty, on node ${second.Name}\n2. Release the services (starts db)\n`,
  );
  await steppe.shows(`${run} -node=${second.Name} ${FILE}`, `Storage is on node ${second.Name}`);
  expect(steppe.requests).toContain('"RefuseIfUnlisted":true');
  await steppe.ok("backup set store_data -method off");
  await steppe.shows(`${run} ${FILE}`, /Job "store" is unchanged[^]*store_data is not backed up/);
  await steppe.ok(`${run} -pull ${FILE}`);
  expect(steppe.requests).toContain('"Policy":"always"');
  await steppe.fails(`${run} -node=${first.Name} ${FILE}`, "-node does not move data");
  write("renamed");
  await steppe.fails(`${run} ${FILE}`, "the empty volume store_renamed would replace store_data at /data");
  const database = (mount: string, environment = "{}") =>
    writeFileSync(
      FILE,
      `services:\n  db: { image: "postgres:15", environment: ${environment}, volumes: ["data:${mount}"] }\nvolumes: { data: {} }`,
    );
  database("/var/lib/postgresql/data");
  await steppe.ok(`${run} ${FILE}`);
  expect(steppe.requests).not.toContain("/v1/volume/host/create");
  database("/var/lib/postgresql");
  await steppe.fails(`${run} ${FILE}`, "would replace store_data at /var/lib/postgresql/data");
  database("/var/lib/postgresql/data", "{ PGDATA: /elsewhere }");
  await steppe.fails(`${run} ${FILE}`, "would replace store_data at /elsewhere");
  write();
  await steppe.ok(`${run} ${FILE}`);
  write("data", "changed");
  expect((await steppe.run(`${plan} ${FILE}`)).out).toContain("Changed values of db: environment.PASSWORD");

  const storedValues = async () => JSON.parse(await steppe.ok("var list -out=json nomad/jobs/store/~values/")).length;
  for (let release = 1; release <= 8; release++) {
    write("data", `password-${release}`);
    await steppe.ok(`${run} ${FILE}`);
  }
  // The servers keep seven versions.
  expect(await storedValues()).toBe(7);

  await steppe.ok(`${run} -profile=first ${FILE}`);
  expect(await steppe.ok(`${plan} ${FILE}`, 1)).toContain('2. Remove the job "store-seed"');
  await steppe.shows(`${run} ${FILE}`, /removes them: the job "store-seed"[^]*Removed the job "store-seed"/);
  await steppe.ok("job stop -purge -detach store");
  expect(await storedValues()).toBe(0);
  write("renamed");
  await steppe.fails(`${run} ${FILE}`, "the empty volume store_renamed would replace store_data at /data");
  write();
  await steppe.shows(`${run} ${FILE}`, new RegExp(`^Storage is on node ${second.Name}`));
  await steppe.ok("job stop -purge -detach store");
  await steppe.ok("volume delete store_data");
  await steppe.ok("var purge nomad/jobs/store/~compose");
}

async function composeRisks({ steppe }: Stage): Promise<void> {
  const [first, second] = await steppe.json("node status");
  const run = "job run -detach";
  writeFileSync(FILE, 'services:\n  web: { image: "web:1", x-https: "store.example.com:80" }');
  await steppe.ok(`${run} ${FILE}`);
  for (const [line, code] of [
    ["job plan", 1],
    [run, 0],
  ] as const) {
    const staging = `${line} -project-name=staging`;
    await steppe.fails(`${staging} ${FILE}`, /"store" has store.example.com.*add -allow shared-domain/);
    await steppe.fails(`${staging} -allow=everything ${FILE}`, "-allow needs one of other-node, ");
    await steppe.ok(`${staging} -allow=shared-domain ${FILE}`, code);
  }
  await steppe.shows(`${run} ${FILE}`, 'Job "store" is unchanged');
  await steppe.ok("job stop -purge -detach staging");

  write();
  const onNode = ({ Name }) => `${run} -env-file=store.env -project-name=store -node=${Name}`;
  await steppe.ok(`${onNode(first)} ${FILE}`);
  writeFileSync("copy.hcl", `type = "host"\nname = "store_data"\nplugin_id = "mkdir"\nnode_id = "${second.ID}"`);
  await steppe.ok("volume create copy.hcl");
  await steppe.fails(`${onNode(second)} ${FILE}`, `last used its storage on node ${first.Name}`);
  await steppe.shows(`${onNode(second)} -allow=other-node ${FILE}`, `Storage is on node ${second.Name}`);
  await steppe.fails(`${onNode(first)} ${FILE}`, "add -allow other-node");
  await steppe.ok("job stop -purge -detach store");
  for (const { ID, Name } of await steppe.json("volume status -type host"))
    if (Name === "store_data") await steppe.ok(`volume delete -type host ${ID}`);
  await steppe.ok("var purge nomad/jobs/store/~compose");
}

async function composeStaging({ steppe }: Stage): Promise<void> {
  const [first, second] = await steppe.json("node status");
  const run = (name: string, { Name } = first) => `job run -detach -project-name=${name} -node=${Name} ${FILE}`;
  const database = (source: string, volume = "{}") => {
    const db = `{ image: "postgres:15", volumes: ["${source}:/var/lib/postgresql/data"] }`;
    writeFileSync(FILE, `services:\n  db: ${db}\nvolumes: { pg: ${volume} }`);
  };
  database("pg", "{ name: pg }");
  await steppe.ok(run("live"));
  await steppe.fails(run("copy"), /may be another project's.*-allow shared-data/);
  database("pg", "{ external: true }");
  await steppe.fails(run("copy"), 'in pg, which the job "live" uses');
  database("/srv/pg");
  await steppe.ok(run("path"));
  await steppe.fails(run("copy"), 'in /srv/pg, which the job "path" uses');
  await steppe.ok(run("copy", second));
  for (const name of ["live", "path", "copy"]) {
    await steppe.ok(`job stop -purge -detach ${name}`);
    await steppe.ok(`var purge nomad/jobs/${name}/~compose`);
  }
  await steppe.ok("volume delete pg");
}

async function composePlacement({ steppe }: Stage): Promise<void> {
  const deploy = '{ placement: { constraints: ["node.labels.disk == ssd"], max_replicas_per_node: 1 } }';
  writeFileSync(FILE, `services:\n  db: { image: "db:1", volumes: ["/data"], deploy: ${deploy} }`);
  await steppe.fails(`job run -detach -project-name=placed ${FILE}`, "that suits `deploy.placement`");
  const creation = steppe.requests.slice(steppe.requests.lastIndexOf("/v1/volume/host/create"));
  expect(creation).toContain('"LTarget":"${meta.disk}"');
  expect(creation).not.toContain("distinct_property");
  await steppe.ok("var purge nomad/jobs/placed/~compose");
}

export const composeAreas = [composeFiles, composeStorage, composeRisks, composeStaging, composePlacement];
