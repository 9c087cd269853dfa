import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";
import { stringify } from "yaml";

import { splitCommand } from "../../src/model/command.js";
import { loadProject } from "../../src/model/load-project.js";
import { normalizeBytes, normalizeDuration } from "../../src/model/quantities.js";
import { resolvePlainScalar } from "../../src/model/yaml-scalars.js";

// test/release/compose/compose-model.test.ts compares the long forms with those of the real program.

function load(content, { files = {}, ...options } = {}) {
  const readFile = (path) => files[path.replace("/srv/shop/", "")];
  return loadProject({ content, file: "compose.yaml", directory: "/srv/shop", environment: {}, readFile, ...options });
}

/** A file whose service `web` has the given lines from line 4 on. */
const web = (...lines) => `services:\n  web:\n    image: web\n${lines.map((line) => `    ${line}\n`).join("")}`;
const lines = (messages) => messages.map(({ file, line, message }) => `${file}:${line} ${message}`);

function service(content, options) {
  const { project, problems } = load(content, options);
  expect(problems).toEqual([]);
  return project.services.web;
}

const holds = (property): Promise<void> => fc.assert(property, { numRuns: 40 });
const textOf = (...units) => fc.string({ unit: fc.constantFrom(...units), maxLength: 12 });
const awkwardText = textOf(..."ab01 \t\n#$\\'\"{}:=-`();é", "${A}");

describe("the model", () => {
  test("has long forms, and knows the line and the origin of each value", () => {
    const loaded = load(
      web(
        "command: serve --password ${PASSWORD}",
        "entrypoint: [run, '${MODE:-fast}']",
        "env_file: web.env",
        "environment: [PASSWORD, PLAIN=$$1, ABSENT]",
        "ports:",
        "  - 80-81",
        "  - 127.0.0.1:53:53/udp",
        "volumes: ['./data:/data/:ro', '~/logs:/logs']",
        "x-https: ${HOST:-shop.example.com}",
      ),
      { files: { ".env": "PASSWORD=a$$b", "web.env": "\nKEY=1\nPLAIN=2" }, environment: { HOME: "/home/a" } },
    );
    const port = { mode: "ingress", protocol: "tcp" };
    expect([...loaded.problems, ...loaded.warnings]).toEqual([]);
    expect(loaded.project).toEqual({
      name: "shop",
      networks: { default: { name: "shop_default", ipam: {} } },
      services: {
        web: {
          image: "web",
          command: ["serve", "--password", "a$b"],
          entrypoint: ["run", "fast"],
          environment: { KEY: "1", PASSWORD: "a$b", PLAIN: "$1", ABSENT: null },
          networks: { default: null },
          ports: [
            { ...port, target: 80 },
            { ...port, target: 81 },
            { ...port, target: 53, published: "53", host_ip: "127.0.0.1", protocol: "udp" },
          ],
          volumes: [
            {
              type: "bind",
              source: "/srv/shop/data",
              writtenSource: "./data",
              target: "/data",
              read_only: true,
              bind: {},
            },
            { type: "bind", source: "/home/a/logs", writtenSource: "~/logs", target: "/logs", bind: {} },
          ],
          "x-https": "shop.example.com",
        },
      },
    });
    const at = (...path) => Object.values(loaded.locate(["services", "web", ...path])).join(":");
    expect([at("ports", 1), at("ports", 2, "host_ip"), at("environment", "KEY"), at("user")]).toEqual([
      "compose.yaml:9",
      "compose.yaml:10",
      "web.env:2",
      "compose.yaml:2",
    ]);
    const paths = [
      "command",
      "command.2",
      "entrypoint",
      "environment.KEY",
      "environment.PASSWORD",
      "environment.PLAIN",
      "command.9",
    ];
    expect(paths.filter((path) => loaded.isInterpolated(["services", "web", ...path.split(".")]))).toEqual([
      "command",
      "command.2",
      "environment.KEY",
      "environment.PASSWORD",
    ]);
  });

  test("takes its name from the option, the variable, the file or the directory", () => {
    const named = `name: My.App\n${web("user: ${COMPOSE_PROJECT_NAME}")}`;
    const files = { ".env": "COMPOSE_PROJECT_NAME=second" };
    expect(service(named, { files, projectName: "first" }).user).toBe("first");
    expect(service(named, { files }).user).toBe("second");
    expect(service(named).user).toBe("myapp");
    expect([named, web()].map((file) => load(file).isNamedAfterDirectory)).toEqual([false, true]);
    expect(load(web(), { directory: "/srv/_Shop 2" }).project.name).toBe("shop2");
    expect(lines(load(web(), { projectName: "A" }).problems)).toEqual([expect.stringContaining("only lowercase")]);
  });

  test("has the services of the active profiles, and needs no env file of the others", () => {
    const file = `${web()}  a: { image: a, profiles: [a] }\n  b: { image: b, profiles: [b], env_file: absent }\n`;
    const files = { ".env": "COMPOSE_PROFILES=c, a" };
    expect(Object.keys(load(file, { files }).project.services)).toEqual(["web", "a"]);
    expect(load(file, { files }).problems).toEqual([]);
    expect(Object.keys(load(file, { files, profiles: ["b"] }).project.services)).toEqual(["web", "b"]);
    expect(Object.keys(load(file, { profiles: ["*"] }).project.services)).toEqual(["web", "a", "b"]);
  });

  test("prefers the process's variables to later env files, those to earlier ones, and skips .env for them", () => {
    const files = { ".env": "D=0", one: "A=1\nB=1\nC=1", two: "A=2\nB=2$A" };
    const options = { files, envFiles: ["/srv/shop/one", "/srv/shop/two"], environment: { A: "3" } };
    expect(service(web("user: $A $B $C ${D-none} $PWD"), options).user).toBe("3 23 1 none /srv/shop");
  });

  test("has a config for a mount with `content`, whose text is not interpolated", () => {
    const file = web(
      "configs: [content-1]",
      "volumes: [{ type: bind, source: ./run, target: $A/run, content: 'echo ${1}' }, /data]",
    );
    const { project, problems, warnings } = load(
      `${file}  other: { image: a, volumes: ["./run:/other:ro"] }\nconfigs: { content-1: { content: own } }`,
      { environment: { A: "/bin" } },
    );
    expect(lines([...problems, ...warnings])).toEqual([expect.stringContaining(":5 web: Compose has no `content`")]);
    expect(project.configs).toMatchObject({ "content-1": { content: "own" }, "content-2": { content: "echo ${1}" } });
    expect(project.services).toMatchObject({
      web: {
        configs: [{ source: "content-1" }, { source: "content-2", target: "/bin/run", mode: "0755" }],
        volumes: [{ target: "/data" }],
      },
      other: { configs: [{ source: "content-2", target: "/other" }] },
    });
    expect(project.services.other.volumes).toBeUndefined();
  });

  test("treats the names of Object's members as any others", () => {
    const file = `services:
      __proto__: { image: a, environment: { __proto__: $toString }, env_file: e, volumes: ["constructor:/a"] }
      web: { image: b, depends_on: [__proto__, valueOf], constructor: 1 }`;
    const { project, problems, warnings } = load(file, { files: { e: "constructor=$__proto__" } });
    expect(Object.entries(Object.values(project.services)[0].environment)).toEqual([
      ["constructor", ""],
      ["__proto__", ""],
    ]);
    expect(Object.keys(project.services.web.depends_on)).toEqual(["__proto__"]);
    expect(project.volumes.constructor).toEqual({ name: "shop_constructor" });
    expect(lines(problems)).toEqual([
      expect.stringContaining("key `constructor`"),
      expect.stringContaining("`valueOf`"),
    ]);
    expect(lines(warnings)).toContainEqual(expect.stringContaining("toString is not set"));
  });
});

describe("problems", () => {
  test("come all at once, each with its line, and without others that only follow from them", () => {
    const { problems, project } = load(
      `include: [other.yaml]
services:
  web:
    image: \${IMAGE:?name the release}
    enviroment: [A=1]
    env_file: [absent.env, bad.env, { path: optional.env, required: false }]
    depends_on: [dv, debug, db]
    ports: ["80:80", "\${IMAGE:?}:81", "1-2:1-3"]
    mem_limit: much
  db:
    image: db
    image: other
    links: [web]
    secrets: [key]
    volumes: ["conf/db.ini:/db.ini"]
  debug: { image: debug, profiles: [debug] }
  worker: { extends: { file: base.yaml, service: base } }
  cron: { command: echo "a }
  a: { extends: a }
`,
      { files: { "bad.env": "A=1\nB C=2\nD='" } },
    );
    expect(lines(problems)).toEqual([
      expect.stringMatching(/^bad.env:2 This line must be NAME=VALUE/),
      "bad.env:3 The value begins with ', but no ' ends it.",
      "compose.yaml:1 The file `other.yaml` does not exist. Create it, or correct its path.",
      "compose.yaml:4 The required variable IMAGE is not set (name the release). Set it in the environment or in `.env`.",
      "compose.yaml:5 web: unknown key `enviroment`. Did you mean `environment`?",
      "compose.yaml:6 web: the env file `absent.env` does not exist. Create it, or correct its path.",
      "compose.yaml:7 web: depends on `dv`, which is not a service. Did you mean `db`?",
      "compose.yaml:7 web: depends on `debug`, whose profile is not active. Activate it, or add `required: false`.",
      "compose.yaml:8 web: `ports` has two ranges of different lengths.",
      "compose.yaml:9 web: `mem_limit` must be a size such as `512m` or `2g`.",
      "compose.yaml:12 The key `image` is already in line 11. Remove one.",
      "compose.yaml:13 db: the dependencies form a cycle: db -> web -> db. Remove one of them.",
      "compose.yaml:14 db: the secret `key` is not declared under `secrets`. Declare it there.",
      expect.stringMatching(/^compose.yaml:15 db: the volume `conf\/db.ini` .* with `.\/`/),
      "compose.yaml:17 The file `base.yaml` does not exist. Create it, or correct its path.",
      expect.stringMatching(/^compose.yaml:18 cron: `command` has a quote that is not closed/),
      "compose.yaml:18 cron: the service needs an `image`.",
      expect.stringMatching(/^compose.yaml:19 a: `extends` leads back/),
    ]);
    expect(project.services.web.ports).toHaveLength(1);
  });

  test.each([
    [web("network_mode: host", "networks: [default]"), 5, "exclude each other"],
    [web("scale: 2", "deploy: { replicas: 3 }"), 4, "`scale` and `deploy.replicas` differ"],
    [web("scale: 2", "container_name: web"), 5, "several replicas"],
    [web("tmpfs: /a:size=1m", "volumes: [/a]"), 5, "`/a` is mounted twice"],
    [web("healthcheck: { test: [curl] }"), 4, "must begin with `CMD`"],
    [web("healthcheck: { interval: 30 }"), 4, "a duration with a unit"],
    [web("environment:", "  - A: 1"), 5, "without dashes"],
    [web("ports: ['localhost:80:80']"), 4, "an IP address"],
    [web("ports: [{ target: 80, host_ip: '' }]"), 4, "an IP address"],
    [web("volumes: ['$DATA:/data']"), 4, "Check the variable DATA."],

    [web("user: ${A"), 4, "Write `$$`"],
    [web("user: *a"), 4, "No anchor `&a`"],
    [web("user: a", "\tinit: true"), 5, "tab"],
    [`${web("secrets: [a]")}secrets: { a: {} }`, 5, "exactly one of `file`, `environment`"],
    ["web:\n  image: web", 1, "under `services:`"],
    ["apiVersion: v1\nkind: Pod", 1, "Kubernetes"],
    ["```yaml\nservices: {}\n```", 1, "Markdown"],
    [web("user:\u00a0a", "init: true"), 4, "a no-break space"],
    ["- a", 1, "The file must be a map"],
    [Buffer.from(web("user: caf\xe9"), "latin1"), 4, "not UTF-8"],
  ])("%#: a mistake gives one problem", (content, line, message) => {
    expect(load(content).problems).toEqual([{ file: "compose.yaml", line, message: expect.stringContaining(message) }]);
  });

  test("are only warnings where the meaning is clear", () => {
    const { problems, warnings, project } = load(
      web(
        "user: $A$A",
        "volumes: [data:/data]",
        "command: a && b",
        "environment: { V: 1.10, N: 1 }",
        "ports:",
        "exclude_from_hc: true",
      ),
      { files: { ".env": "B= # empty" } },
    );
    expect(problems).toEqual([]);
    expect(lines(warnings)).toEqual([
      expect.stringContaining(".env:1 Compose reads this comment as the value"),
      expect.stringContaining(":4 The variable A is not set"),
      expect.stringContaining(":5 web: the volume `data` is not declared"),
      expect.stringContaining(":6 web: `command` ends at its first `&`"),
      expect.stringContaining(":7 web: `environment.V` is read as a number"),
      expect.stringContaining(":8 web: `ports` has no value"),
      expect.stringContaining(":9 web: `exclude_from_hc` is not a key of Compose"),
    ]);
    expect(project.volumes).toEqual({ data: { name: "shop_data" } });
  });

  test("never show the value of a variable", () => {
    const keys = ["ports", "depends_on", "links", "networks", "secrets", "env_file", "extra_hosts", "label_file"];
    const file = web(
      ...keys.map((key) => `${key}: [$S]`),
      ...["mem_limit", "init", "extends", "cgroup"].map((key) => `${key}: $S`),
      "volumes: ['$S:/$S', '$S/a:/b']",
      "tmpfs: /$S",
      "user: ${U:?$S}",
    );
    const { problems, warnings } = load(file, { files: { ".env": "S=hunter2\nP=a$hunter2\nhunter2!\nQ='hunter2" } });
    expect(problems.length + warnings.length).toBe(18);
    expect(lines([...problems, ...warnings]).filter((line) => line.includes("hunter2"))).toEqual([]);
  });
});

describe("files as people save them", () => {
  const file = web("env_file: .env", "command: |", "  echo", "  é", "user: 1000", "hostname: 1.10", "init: 'yes'");
  const env = 'A="1\n2"\nB=é\n';
  const utf16 = (text) => Buffer.from(`\uFEFF${text}`, "utf16le");

  test.each([
    ["as they are", (text) => text],
    ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
    ["CR", (text) => text.replaceAll("\n", "\r")],
    ["a byte order mark", (text) => Buffer.from(`\uFEFF${text}`)],
    ["UTF-16LE", utf16],
    ["UTF-16BE", (text) => utf16(text).swap16()],
    ["tabs", (text) => text.replaceAll("  ", "\t")],
    ["Ctrl-Z", (text) => `${text}\x1a`],
  ])("%s", (_, save) => {
    expect(service(save(file), { files: { ".env": save(env) } })).toMatchObject({
      environment: { A: "1\n2", B: "é" },
      command: ["echo", "é"],
      user: "1000",
      hostname: "1.10",
      init: true,
    });
    expect(load(save(`${file}    typo: 1\n`), { files: { ".env": "" } }).problems).toMatchObject([{ line: 11 }]);
  });

  test("with any indentation in quotes and brackets, and Latin-1 in the comments of an env file", () => {
    const content = web("dns: [", "a,\nb ]#c", 'user: "a\nb"', "hostname: $A");
    const files = { ".env": Buffer.from("# caf\xe9\nA=1", "latin1") };
    expect(service(content, { files })).toMatchObject({ dns: ["a", "b"], user: "a b", hostname: "1" });
  });
});

describe("limits", () => {
  const repeat = (count, line) => Array.from({ length: count }, (_, index) => line(index)).join("\n");

  test.each([
    ["size", "#".repeat(2 ** 20 + 1), "", "1 MiB"],
    ["size of an env file", web(), "#".repeat(2 ** 20 + 1), "1 MiB"],
    ["brackets", "[".repeat(100_000), "", "64 levels"],
    ["nested aliases", `x-0: &a0 a\n${repeat(70, (n) => `x-${n + 1}: &a${n + 1} [*a${n}]`)}`, "", "64 levels"],
    [
      "doubling aliases",
      `x-0: &a0 a\n${repeat(40, (n) => `x-${n + 1}: &a${n + 1} [*a${n}, *a${n}]`)}`,
      "",
      "250000 values",
    ],
    ["an alias of itself", "x-a: &a [*a]", "", "ends before this alias"],
    ["doubling variables", web(), `A=a\n${"A=$A$A\n".repeat(40)}`, "8 MiB"],
    ["nested defaults", web(`user: ${"${A:-".repeat(70)}${"}".repeat(70)}`), "", "the limit is 64"],
    ["port ranges", web("ports: [1-65535]"), "", "250000 values"],
    [
      "a chain of extends",
      `services:\n${repeat(70, (n) => ` s${n}: { image: a, extends: s${n + 1} }`)}`,
      "",
      "more than 64",
    ],
    ["problems", repeat(200, (n) => `k${n}: 1`), "", "more than 100 problems"],
  ])("%s", (_, content, env, message) => {
    expect(lines(load(content, { files: { ".env": env } }).problems)).toContainEqual(expect.stringContaining(message));
  });

  test("only regular files are env files", () => {
    const directory = mkdtempSync(join(tmpdir(), "compose-"));
    execFileSync("mkfifo", [join(directory, "pipe")]);
    mkdirSync(join(directory, ".env"));
    writeFileSync(join(directory, "good"), "A=1");
    const content = web("env_file: [pipe, /dev/zero, .env, /dev/null, good]");
    const { problems, project } = load(content, { directory, readFile: undefined });
    expect(problems.map(({ message }) => message)).toEqual([
      "web: the env file `pipe` cannot be read: it is not a regular file.",
      "web: the env file `/dev/zero` cannot be read: it is not a regular file.",
      "web: the env file `.env` cannot be read: it is a directory.",
    ]);
    expect(project.services.web.environment).toEqual({ A: "1" });
  });
});

describe("properties", () => {
  test("a text with doubled dollar signs survives YAML and interpolation", async () => {
    await holds(
      fc.property(
        awkwardText,
        fc.constantFrom("PLAIN", "QUOTE_SINGLE", "QUOTE_DOUBLE", "BLOCK_LITERAL"),
        (text, style) => {
          const file = { services: { web: { image: "web", user: `a${text.split("$").join("$$")}` } } };
          expect(service(stringify(file, { defaultStringType: style, defaultKeyType: "PLAIN" })).user).toBe(`a${text}`);
        },
      ),
    );
  });

  test("an integer reads the same in each base", async () => {
    await holds(
      fc.property(fc.bigInt(0n, 2n ** 64n - 1n), (n) => {
        const forms = [`${n}`, `0x${n.toString(16)}`, `0${n.toString(8)}`, `0o${n.toString(8)}`, `0b${n.toString(2)}_`];
        for (const form of forms) expect(resolvePlainScalar(form).printed).toBe(`${n}`);
      }),
    );
  });

  test("interpolation gives what a shell gives", async () => {
    const name = fc.constantFrom("SET", "EMPTY", "UNSET");
    const { template } = fc.letrec((tie) => ({
      template: fc.array(tie("part"), { maxLength: 3 }).map((parts) => parts.join(".")),
      part: fc.oneof(
        { maxDepth: 3 },
        name.map((n) => `$${n}`),
        fc.constant("a-b"),
        fc.tuple(name, fc.constantFrom("-", ":-", "+", ":+"), tie("template")).map((parts) => `\${${parts.join("")}}`),
      ),
    }));
    const templates = await fc.sample(template, 200);
    const environment = { SET: "$SET}", EMPTY: "" };
    const printed = execFileSync("/bin/sh", ["-c", templates.map((t) => `echo "${t}"`).join("\n")], {
      env: environment,
    });
    const { command } = service(web(`command: ${JSON.stringify(templates)}`), { environment });
    expect(`${command.join("\n")}\n`).toBe(printed.toString());
  });

  test("a value survives each kind of quoting in an env file", async () => {
    await holds(
      fc.property(awkwardText, (text) => {
        const single = text.replaceAll("\\", "");
        const line = text.replaceAll("\n", "");
        const bare = `a${text.replace(/\s/g, "")}`;
        const quotedFile = `export A = "${text.replace(/["\\$]/g, "\\$&")}" # c\nB: '${single.replaceAll("'", "\\'")}'`;
        const files = { e: `${quotedFile}\nC=${bare.split("$").join("$$")} # c`, raw: `D=${line}` };
        const { environment } = service(web("env_file: [e, { path: raw, format: raw }]"), { files });
        expect(environment).toEqual({ A: text, B: single, C: bare, D: line });
      }),
    );
  });

  test("words survive each kind of quoting in a command", async () => {
    const quotings = [
      (word) => `'${word.replaceAll("'", "'\\''")}'`,
      (word) => `"${word.replace(/["\\]/g, "\\$&")}"`,
      (word) => word.replace(/\W/g, "\\$&") || '""',
    ];
    await holds(
      fc.property(fc.array(awkwardText, { maxLength: 4 }), (words) => {
        for (const quote of quotings) expect(splitCommand(words.map(quote).join(" \n"))).toEqual({ words });
      }),
    );
  });

  test("the short and the long form of a port and of a mount are equal", async () => {
    const port = fc.integer({ min: 1, max: 65_535 });
    const address = fc.oneof(fc.ipV4(), fc.constantFrom("::", "::1", "2001:db8::7"));
    const path = textOf(..."ab. /é").map((rest) => `/dir${rest}`);
    await holds(
      fc.property(address, port, port, path, path, fc.boolean(), (ip, published, target, source, at, readOnly) => {
        const read = (ports, volumes) =>
          service(web(`ports: [${JSON.stringify(ports)}]`, `volumes: [${JSON.stringify(volumes)}]`));
        expect(
          read(
            `${ip.includes(":") ? `[${ip}]` : ip}:${published}:${target}/udp`,
            `.${source}:${at}:${readOnly ? "ro" : "rw"}`,
          ),
        ).toEqual(
          read(
            { host_ip: ip, published, target, protocol: "udp" },
            { type: "bind", source: `.${source}`, target: at, read_only: readOnly, bind: {} },
          ),
        );
      }),
    );
  });

  test("a size or a duration is the same in each unit", async () => {
    await holds(
      fc.property(fc.nat(1000), (n) => {
        for (const size of [`${n}g`, `${n} GiB`, `${n * 1024}MB`, `${n / 1024}t`])
          expect(normalizeBytes(size)).toBe(`${n * 2 ** 30}`);
        for (const duration of [`${n}w1d90s`, `${n * 7 + 1}d1.5m`])
          expect(normalizeDuration(duration)).toBe(`${n * 168 + 24}h1m30s`);
      }),
    );
  });

  test("no value under any key, and no damage to a file, causes an exception", async () => {
    const keys = "ports volumes command env_file depends_on deploy build networks secrets extends ulimits extra_hosts";
    const key = fc.constantFrom(...keys.split(" "));
    const damage = textOf(..."[]{}:,-?&*!|>'\"%\n\t a\0", "<<: ", "---\n", "!reset ");
    await fc.assert(
      fc.property(key, fc.jsonValue({ maxDepth: 2 }), damage, (name, value, text) => {
        for (const content of [web(`${name}: ${JSON.stringify(value)}`), web(`${name}: ${text}`)])
          for (const { line } of load(content, { files: { ".env": text } }).problems) expect(line).toBeGreaterThan(0);
      }),
    );
  });
});
