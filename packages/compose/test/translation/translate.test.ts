import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { describe, expect, test } from "@jest/globals";
import { canonicalizeJob, decodeJob, validateJob } from "@steppe/structs";
import * as fc from "fast-check";

import { knownImagesOf, loadProject, type Target, translateProject } from "../../src/index.js";
import { Values } from "../../src/translation/values.js";

const TARGET: Target = {
  namespace: "default",
  key: "key",
  nodeID: "n1",
  volumes: new Map(),
  allowsUnlimitedMemory: true,
};

/** `services` are lines of YAML, each with one service. The first is on line 3. */
function translate(services: string[], { rest = "", files = {}, environment = {}, target = {} } = {}) {
  const directory = mkdtempSync(join(tmpdir(), "project-"));
  for (const [name, content] of Object.entries<string>(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
  const content = `name: shop\nservices:\n${services.map((line) => `  ${line}\n`).join("")}${rest}`;
  const loaded = loadProject({ content, file: "compose.yaml", directory, environment });
  const translation = translateProject(loaded, directory, { ...TARGET, ...target });
  const jobs = [translation.main ?? [], translation.oneShots].flat().map(({ job }) => canonicalizeJob(decodeJob(job)));
  if (translation.problems.length === 0) expect(jobs.flatMap((job) => validateJob(job).errors)).toEqual([]);
  const lines = (all) => all.map(({ line, message }) => `${line}: ${message}`).join("\n");
  return {
    ...translation,
    jobs,
    text: JSON.stringify(jobs),
    group: (name: string) => jobs.flatMap(({ TaskGroups }) => TaskGroups).find(({ Name }) => Name === name),
    problems: lines(translation.problems),
    warnings: lines(translation.warnings),
  };
}

describe("values", () => {
  const shop = (environment, target = {}) =>
    translate(
      [
        'db: { image: "redis:7", command: "redis-server --requirepass literal-word", healthcheck: { test: "ping 127.0.0.1" } }',
        'web: { image: "web:1", command: "serve ${WORD}", labels: { note: "${WORD}" }, environment: [RELEASE] }',
      ],
      { environment, target },
    );

  test("are in no job, and a change of one changes only its service", () => {
    const [first, second] = [shop({ WORD: "hunter2", RELEASE: "1" }), shop({ WORD: "hunter2", RELEASE: "2" })];
    expect(first.text).not.toMatch(/hunter2|literal-word/);
    expect(first.text).toContain("ping 127.0.0.1");
    expect(second.group("db")).toEqual(first.group("db"));
    expect(second.group("web")).not.toEqual(first.group("web"));
    expect(shop({ WORD: "hunter2", RELEASE: "1" }).text).toBe(first.text);
    expect(shop({ WORD: "hunter2", RELEASE: "1" }, { key: "another" }).text).not.toBe(first.text);
  });

  test("of any size come back whole from variables that the servers accept", async () => {
    const texts = fc
      .tuple(fc.string({ unit: "binary" }), fc.constantFrom(1, 4000))
      .map(([text, times]) => text.repeat(times));
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.string(), texts), { maxLength: 4 }), (entries) => {
        const values = new Values("shop", "web", "key");
        const references = entries.map(([name, text]) => values.hide(`x.${name}`, text));
        const variables = values.variables();
        const itemsOf = (block: string) =>
          variables[values.secretBlocks().findIndex(({ Name }) => Name === block)].items;
        const resolved = references.map((text) =>
          text.replace(/\$\{secret\.(\w+)\.([^{}]+)\}/g, (_, block, item) => itemsOf(block)[item]),
        );
        expect(resolved).toEqual(entries.map(([, text]) => text));
        for (const { items } of variables)
          expect(Buffer.byteLength(Object.entries(items).flat().join(""))).toBeLessThanOrEqual(65_536);
      }),
      { numRuns: 15 },
    );
  });
});

describe("services that run once", () => {
  const shop = (volumeID: string, release = 1) =>
    translate(
      [
        'db: { image: "postgres:15", volumes: ["data:/var/lib/postgresql/data"] }',
        'migrate: { image: "app:1", depends_on: { db: { condition: service_healthy } } }',
        'seed: { image: "app:1", restart: "no", depends_on: [web] }',
        `web: { image: "web:${release}", restart: "no", ports: [80], depends_on: { migrate: { condition: service_completed_successfully } } }`,
      ],
      { rest: "volumes: { data: {} }", target: { volumes: new Map([["shop_data", volumeID]]) } },
    );

  test("become batch jobs, before or after the release", () => {
    const { oneShots, group } = shop("a");
    expect(oneShots.map(({ job, needs, isBeforeRelease }) => [job.ID, needs, isBeforeRelease])).toEqual([
      ["shop-migrate", ["db"], true],
      ["shop-seed", ["db", "web"], false],
    ]);
    expect(group("migrate").Networks[0].SearchJob).toBe("shop");
    expect(group("web").DependsOn).toMatchObject([{ Group: "db", Condition: "healthy" }]);
    // The database is awaited, and the file has no check for it.
    expect(group("db").Services[0].Checks).toMatchObject([{ ContainerHealthcheck: true, Command: "" }]);
  });

  test("run again for a new volume of their database, but not for a change of another service", () => {
    const revision = (...args: Parameters<typeof shop>) => shop(...args).oneShots[0].job.Meta.compose_revision;
    expect(revision("a", 2)).toBe(revision("a"));
    expect(revision("b")).not.toBe(revision("a"));
  });
});

describe("storage", () => {
  test("is on the project's node with one writer, and has other names in another namespace", () => {
    const { group, storage } = translate(
      ['db: { image: "mysql:8", volumes: ["./db:/var/lib/mysql"] }', "web: { image: web }"],
      {
        target: { namespace: "team" },
      },
    );
    expect(storage).toMatchObject({ volumes: ["shop_.db@team"], services: ["db"] });
    expect(group("db").Volumes["shop_.db@team"].AccessMode).toBe("single-node-single-writer");
    expect(group("db").Constraints).toContainEqual({ LTarget: "${node.unique.id}", RTarget: "n1", Operand: "=" });
    expect(group("db").Update.Canary).toBe(0);
  });

  test.each([
    ["postgres:15", "[]", ["shop_db-var-lib-postgresql-data"]],
    ["postgres:15", '["./pg:/var/lib/postgresql"]', ["shop_.pg", "shop_db-var-lib-postgresql-data"]],
    ["postgres:18", '["./pg:/var/lib/postgresql"]', ["shop_.pg"]],
    ["docker.io/library/redis", "[]", ["shop_db-data"]],
    ["redis", "[{ type: tmpfs, target: /data }]", []],
  ])("keeps the data of %s with the mounts %s", (image, mounts, volumes) => {
    expect(translate([`db: { image: "${image}", volumes: ${mounts} }`]).storage.volumes).toEqual(volumes);
  });

  test("without a name follows a renamed service, and no other", () => {
    const service = (name: string, image = "wiki:2") => `${name}: { image: "${image}", volumes: [/data] }`;
    const after = (last, ...services: string[]) =>
      translate(services, { target: { anonymous: last.storage.anonymous } });
    const first = translate([service("a", "wiki:1")]);
    const renamed = after(first, service("b"));
    expect(renamed.storage.volumes).toEqual(["shop_a-data"]);
    expect(after(first, service("b", "other")).storage.volumes).toEqual(["shop_b-data"]);
    const both = after(renamed, service("a"), service("b"));
    expect([both.group("a"), both.group("b")].map(({ Volumes }) => Object.keys(Volumes))).toEqual([
      ["shop__a-data"],
      ["shop_a-data"],
    ]);
  });

  test("is never a copy of a directory with data, and stays the volume that the cluster has", () => {
    const services = ['db: { image: db, volumes: ["./pg:/pg", "./conf:/conf"] }'];
    const files = { "pg/PG_VERSION": "15", "conf/db.conf": "port = 1" };
    const refused = translate(services, { files });
    expect(refused.problems).toMatch(/^3: db: .\/pg looks like data/);
    expect(refused.warnings).toContain("./conf is a copy: what the service writes there is lost");
    const known = translate(services, { files, target: { volumes: new Map([["shop_.pg", "id"]]) } });
    expect([known.problems, known.storage.volumes]).toEqual(["", ["shop_.pg"]]);
  });
});

test("`x-ports: private` limits the ports that name no address", () => {
  const ports = '["5432:5432", "127.0.0.1:5433:5433", "0.0.0.0:5434:5434"]';
  const [network] = translate([`db: { image: db, ports: ${ports}, x-ports: private }`]).group("db").Networks;
  expect(network.ReservedPorts.map(({ HostNetwork }) => HostNetwork)).toEqual([
    "private-address",
    "loopback",
    "default",
  ]);
  expect(translate(["db: { image: db, x-ports: privat }"]).problems).toContain("can only be `private`");
  expect(translate(["db: { image: db, network_mode: host, x-ports: private }"]).problems).toContain("chooses");
});

test("a limit on a service's restarts gets a warning", () => {
  expect(translate(['web: { image: web, restart: "on-failure:1" }']).warnings).toContain("restarts without limit");
});

test("a slip for one of Steppe's own keys gets a warning", () => {
  const { warnings } = translate(["web: { image: web, x-http: shop.example.com, x-port: private }"]);
  expect(warnings).toMatch(/Write `x-https`[^]*Write `x-ports`/);
});

describe("what a node has found in the image", () => {
  const IMAGE = { name: "app", digests: ["app@sha256:1", "sha256:2"], Volumes: [], Healthcheck: null };
  const web = (keys: string, image = {}) =>
    translate([`web: { image: app, ${keys} }`], { target: { images: new Map([["web", { ...IMAGE, ...image }]]) } });

  test("is kept in the job, and a digest only while the name is the same", () => {
    const image = { Volumes: ["/data"] };
    const { jobs, group } = web("pull_policy: always", image);
    expect(knownImagesOf(jobs)).toEqual(new Map([["web", { ...IMAGE, ...image }]]));
    expect(group("web").Tasks[0].Config).not.toHaveProperty("force_pull");
    expect(web("", { name: "other" }).group("web").Tasks[0].Config).not.toHaveProperty("image_digests");
  });

  test("gives the check each setting that the file lacks", () => {
    const image = { Healthcheck: { Interval: 5e9, Timeout: 0, StartPeriod: 60e9, Retries: 2 } };
    const { Services, Update } = web("healthcheck: { retries: 4 }", image).group("web");
    expect(Services[0].Checks).toMatchObject([
      { Command: "", Interval: 5e9, Timeout: 30e9, FailuresBeforeCritical: 3 },
    ]);
    expect(Update.HealthyDeadline).toBe((300 + 60 + 4 * 5) * 1e9);
    expect(web("", image).group("web").Services).toHaveLength(1);
    expect(web("healthcheck: { disable: true }", image).group("web").Services).toBeNull();
  });

  test.each([
    ["", ["shop_web-data"]],
    ['volumes: ["./own:/data"]', ["shop_.own"]],
    ["tmpfs: [/data]", []],
    ["scale: 2", []],
  ])("keeps a VOLUME with {%s} in %j", (keys, volumes) => {
    expect(web(keys, { Volumes: ["/data", "/tmp"] }).storage.volumes).toEqual(volumes);
  });

  test.each([
    ["", true],
    ["restart: on-failure", true],
    ["restart: unless-stopped", undefined],
    ["deploy: { restart_policy: { delay: 1s } }", undefined],
    ["ports: [80]", undefined],
  ])("with {%s}, an exit with 0 ends the service: %s", (keys, ends) => {
    expect(web(keys).group("web").Tasks[0].Config.end_on_success).toBe(ends);
  });

  test("lets a service with several copies start its new one first", () => {
    expect(["scale: 2", ""].map((keys) => web(keys).group("web").Update.Canary)).toEqual([2, 0]);
  });

  test("is needed for the fields that nodes of 0.2.0 lack", () => {
    const keys = 'tmpfs: ["/own:uid=1000,exec,bind"]';
    const features = ({ group }) => group("web").Constraints.map(({ RTarget }) => RTarget);
    expect(web(keys).group("web").Tasks[0].Config.tmpfs).toEqual(["/own:uid=1000,exec"]);
    expect(features(web(keys))).toContain("like_compose");
    expect(features(translate([`web: { image: app, ${keys} }`]))).toEqual(["cluster_network"]);
  });
});

test("ports keep their address, and ranges become one port", () => {
  const ports = '["127.0.0.1:5432:5432", "53:53", "53:53/udp", "7000-7099:8000-8099/udp", 9000]';
  const [network] = translate([`web: { image: web, ports: ${ports} }`]).group("web").Networks;
  expect(network.ReservedPorts).toMatchObject([
    { Value: 53, To: 53, HostNetwork: "default" },
    { Value: 5432, HostNetwork: "loopback" },
    { Value: 7000, To: 8000, Count: 100 },
  ]);
  expect(network.DynamicPorts).toMatchObject([{ To: 9000 }]);
});

test("a service with x-https starts its next copy first, and a worker does not", () => {
  const { group } = translate([
    'web: { image: web, expose: [80], x-https: [a.example.com, "B.example.com:81"] }',
    "worker: { image: web }",
  ]);
  expect(group("web").Services.map(({ PortLabel, HTTPS }) => [PortLabel, HTTPS])).toEqual([
    ["80", ["a.example.com"]],
    ["81", ["b.example.com"]],
  ]);
  expect(group("web")).toMatchObject({
    Update: { Canary: 1, AutoPromote: true, AutoRevert: true },
    Migrate: { StartFirst: true },
  });
  expect(group("worker").Update.Canary).toBe(0);
});

test("services that share a network share a group, and odd names become valid ones", () => {
  const { group, oneShots } = translate([
    "alloc: { image: vpn, container_name: tunnel }",
    'App.1: { image: app, network_mode: "container:tunnel" }',
    'set.up: { image: app, restart: "no" }',
  ]);
  expect(group("service-alloc").Tasks.map(({ Name }) => Name)).toEqual(["service-alloc", "App.1"]);
  expect(group("service-alloc").Networks[0].Aliases).toEqual(["App.1", "alloc", "tunnel"]);
  expect(oneShots[0].job.ID).toMatch(/^shop-set-up-\w{6}$/);
});

test.each([
  ["", true, 128, -1],
  ["mem_limit: 1g", true, 1024, undefined],
  ["mem_limit: 1g, mem_reservation: 256m", true, 256, 1024],
  ["", false, 512, undefined],
  ["mem_limit: 1g, mem_reservation: 256m", false, 1024, undefined],
])("memory with {%s}, where no limit is allowed: %s", (keys, allowsUnlimitedMemory, reserved, limit) => {
  const [task] = translate([`web: { image: web, ${keys} }`], { target: { allowsUnlimitedMemory } }).group("web").Tasks;
  expect([task.Resources.MemoryMB, task.Config.memory_hard_limit]).toEqual([reserved, limit]);
});

test("all problems come at once, with their lines", () => {
  const { problems } = translate([
    "a: { image: a, post_start: [{ command: x }] }",
    "b: { image: b, networks: { default: { ipv4_address: 10.0.0.2 } } }",
    'c: { image: c, network_mode: "container:other" }',
    'd: { image: d, ports: ["127.0.0.1:53:53", "53:53/udp"] }',
    'e: { image: e, x-https: "*.example.com:80" }',
    "f: { image: f, x-https: f.example.com }",
    "g: { image: postgres, scale: 2, volumes: [./pg:/var/lib/postgresql] }",
    "h: { image: h, enviroment: {} }",
  ]);
  expect(problems.split("\n")).toEqual(
    [
      /^3: a: `post_start`/,
      /^4: b: `ipv4_address` cannot work on several machines. Use the name `b`/,
      /^5: c: `container:` cannot work/,
      /^6: d: the port 53 is published twice/,
      /^7: e: .* is a wildcard/,
      /^8: f: `x-https` needs the container's port/,
      /^9: g: two copies of a database/,
      /^10: h: .*Did you mean `environment`/,
    ].map((pattern) => expect.stringMatching(pattern)),
  );
});

test.each([
  [
    "volumes: [/var/run/docker.sock:/s]",
    "`volumes { enabled = true }` on the node, and shows only that node's containers",
  ],
  ["privileged: true", "`allow_privileged = true`"],
  ["cap_add: [CHOWN, NET_ADMIN]", "needs NET_ADMIN in `allow_caps`"],
  ["stop_grace_period: 2h", "`max_kill_timeout`"],
  ["volumes: [./app.conf:/app.conf]", "looks like a file, but does not exist"],
  ["domainname: example.com", "`domainname` has no effect"],
  ["deploy: { update_config: { delay: 5s } }", "`delay` has no effect"],
])("%s gets a warning", (keys, warning) => {
  expect(translate([`web: { image: web, ${keys} }`])).toMatchObject({
    problems: "",
    warnings: expect.stringContaining(warning),
  });
});

test("a file of -env-file can be a pipe", async () => {
  const directory = mkdtempSync(join(tmpdir(), "project-"));
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const writer = once(spawn("sh", ["-c", 'echo TAG=7 >"$0"', pipe]), "close");
  const content = 'services: { web: { image: "web:${TAG}" } }';
  const { project } = loadProject({ content, file: "compose.yaml", directory, environment: {}, envFiles: [pipe] });
  await writer;
  expect(project.services.web.image).toBe("web:7");
});

test("`x-backup` chooses a volume's method and pause, and a misspelt one is refused", () => {
  const withBackup = (text: string) =>
    translate(["a: { image: a, volumes: [data:/data] }"], { rest: `volumes: { data: { x-backup: ${text} } }` });
  expect([...withBackup("off").storage.backups]).toEqual([["shop_data", { Method: "off", MaxPauseMs: 10_000 }]]);
  expect([...withBackup("{ max_pause: 1m }").storage.backups.values()]).toEqual([
    { Method: "auto", MaxPauseMs: 60_000 },
  ]);
  for (const text of ["life", "{ pause: 1s }", "{ max_pause: 30 }", "[live]"])
    expect(withBackup(text).problems).toContain("`x-backup` must be");
});

test("`x-backup: live` is refused for a database's directory, and `x-backup` in a service gets a warning", () => {
  const rest = "volumes: { data: { x-backup: live } }";
  expect(translate(["a: { image: redis, volumes: [data:/data] }"], { rest }).problems).toContain("restored wrongly");
  expect(translate(["a: { image: redis, volumes: [data:/dumps] }"], { rest }).problems).toBe("");
  expect(translate(["a: { image: a, x-backup: off }"]).warnings).toContain("no effect in a service");
});
