import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { describe, expect, test } from "@jest/globals";
import { compareSync } from "bcryptjs";

import { HclError, type JobFileOptions, parseJobFile } from "../src/index.js";
import { withShared } from "../../../test/support/prerequisite.js";

const parse = (text: string, options: Partial<JobFileOptions> = {}): Record<string, unknown> =>
  parseJobFile(text, { filename: "job.hcl", nowMs: () => Date.UTC(2026, 10, 22, 16), ...options });

function messageOf(text: string, options: Partial<JobFileOptions> = {}): string {
  try {
    parse(text, options);
  } catch (error) {
    if (error instanceof HclError) return error.message;
    throw error;
  }
  return "no error";
}

const RECORDINGS = fileURLToPath(new URL("../../../../shared/hcl/", import.meta.url));

withShared.describe("recorded pairs (needs ../shared)", () => {
  const files = existsSync(RECORDINGS) ? readdirSync(RECORDINGS).filter((name) => name.endsWith(".hcl")) : [];
  // Where the recordings are not, this is the one test that is seen to be skipped.
  test("are there", () => expect(files).not.toHaveLength(0));
  test.each(files)("%s", (name) => {
    const text = readFileSync(join(RECORDINGS, name), "utf8");
    for (const canonicalize of [false, true]) {
      const expected = readFileSync(
        join(RECORDINGS, name.replace(/hcl$/, canonicalize ? "canon.json" : "json")),
        "utf8",
      );
      expect(parse(text, { canonicalize })).toEqual(JSON.parse(expected));
    }
  });

  const refused = existsSync(RECORDINGS)
    ? readdirSync(join(RECORDINGS, "errors")).filter((name) => name.endsWith(".hcl"))
    : [];
  test.each(refused)("%s is refused with the recorded text", (name) => {
    const read = (file: string): string => readFileSync(join(RECORDINGS, "errors", file), "utf8");
    const lines = read(name.replace(/hcl$/, "txt")).replace("Failed to parse job: ", "").split("\n");
    const message = messageOf(read(name), { filename: "input.hcl" });
    for (const line of lines) expect(message).toContain(line);
  });
});

/** The value of an expression, through a job's meta as text. */
const value = (expression: string, options: Partial<JobFileOptions> = {}): unknown => {
  const { Meta } = parse(`job "x" {\n  meta = { v = jsonencode(${expression}) }\n}\n`, options) as {
    Meta: { v: string };
  };
  return JSON.parse(Meta.v);
};

describe("functions", () => {
  test.each<[string, unknown]>([
    ["abs(-2) + ceil(1.2) + floor(1.8) + signum(-4)", 4],
    ['max(1, 7, 3) - min(4, 2) + parseint("ff", 16) + pow(2, 3)', 268],
    [
      'format("%s-%03d-%.2f-%q-%v-%t-%5s|%-5s|%x-%%", "a", 7, 1.5, "b", [1], true, "r", "l", 255)',
      'a-007-1.50-"b"-[1]-true-    r|l    |ff-%',
    ],
    ['formatlist("%s=%d", ["a", "b"], [1, 2])', ["a=1", "b=2"]],
    ['join(",", ["a", "b"], ["c"])', "a,b,c"],
    ['split("-", "a-b")', ["a", "b"]],
    [
      '[upper("a"), lower("B"), title("foo bar"), strrev("abc"), substr("hello", 1, 3), chomp("x\\n")]',
      ["A", "b", "Foo Bar", "cba", "ell", "x"],
    ],
    [
      '[trim("!?x?!", "!?"), trimspace(" x "), trimprefix("abc", "a"), trimsuffix("abc", "c"), replace("a.a", ".", "-")]',
      ["x", "x", "bc", "ab", "a-a"],
    ],
    ['regex("(\\\\d+)-(\\\\w)", "x 12-b")', ["12", "b"]],
    ['regex("(?P<year>\\\\d+)", "2026")', { year: "2026" }],
    ['regexall("[a-z]+", "ab 1 cd")', ["ab", "cd"]],
    ['regex_replace("john smith", "(\\\\w+) (\\\\w+)", "$2 $${1}")', "smith john"],
    ['indent(2, "a\\nb")', "a\n  b"],
    ["chunklist([1, 2, 3], 2)", [[1, 2], [3]]],
    ['coalesce("", null, "x")', "x"],
    ['compact(["a", "", "b"])', ["a", "b"]],
    ["concat([1], [2, 3])", [1, 2, 3]],
    ['[contains([1, 2], 2), index(["a", "b"], "b"), length({ a = 1 }), element([1, 2], 3)]', [true, 1, 1, 2]],
    ["distinct(flatten([[1, [2]], 1]))", [1, 2]],
    ["keys(merge({ b = 1 }, { a = 2 }))", ["a", "b"]],
    ['[lookup({ a = 1 }, "b", 5), values({ a = 1, b = 2 })]', [5, [1, 2]]],
    ["range(1, 6, 2)", [1, 3, 5]],
    ["[reverse([1, 2]), slice([1, 2, 3], 1, 2), sum([1, 2])]", [[2, 1], [2], 3]],
    ['sort(["b", "a"])', ["a", "b"]],
    [
      "setproduct([1, 2], [3])",
      [
        [1, 3],
        [2, 3],
      ],
    ],
    ["[setunion([1], [2]), setintersection([1, 2], [2]), setsubtract([1, 2], [2])]", [[1, 2], [2], [1]]],
    ['zipmap(["a"], [1])', { a: 1 }],
    ["[alltrue([true, false]), anytrue([true, false])]", [false, true]],
    ['[base64encode("hi"), base64decode("aGk="), urlencode("a b&ü")]', ["aGk=", "hi", "a+b%26%C3%BC"]],
    ['jsondecode("{\\"a\\": [1]}")', { a: [1] }],
    ['csvdecode("a,b\\n1,\\"x,y\\"\\n")', [{ a: "1", b: "x,y" }]],
    ['yamlencode({ a = [1, { b = "c" }] })', '"a":\n  - 1\n  - "b": "c"\n'],
    [
      'yamldecode("a: [1, \\"2\\"]\\nb: &x {c: yes, d: 2026-11-22}\\ne: *x\\nf:\\n")',
      { a: [1, "2"], b: { c: "yes", d: "2026-11-22" }, e: { c: "yes", d: "2026-11-22" }, f: null },
    ],
    ['try(yamldecode("a: ["), yamldecode("a\\n---\\nb"), yamldecode(".inf"), "refused")', "refused"],
    ['yamldecode(yamlencode({ a = [1, { b = "c: d" }] }))', { a: [1, { b: "c: d" }] }],
    [
      'formatdate("EEE, DD MMM YYYY hh:mm:ss ZZZ \'at\' aa", "2026-11-22T16:05:09+01:00")',
      "Sun, 22 Nov 2026 16:05:09 +0100 at pm",
    ],
    ['[timeadd("2026-11-22T16:00:00Z", "1h30m"), timestamp()]', ["2026-11-22T17:30:00Z", "2026-11-22T16:00:00Z"]],
    ['[md5("a"), sha1("a")]', ["0cc175b9c0f1b6a831c399e269772661", "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8"]],
    ['uuidv5("dns", "www.terraform.io")', "a5008fae-b28c-5ba5-96cd-82b4c53552d6"],
    [
      '[cidrhost("10.12.127.0/20", 16), cidrnetmask("172.16.0.0/12"), cidrsubnet("172.16.0.0/12", 4, 2)]',
      ["10.12.112.16", "255.240.0.0", "172.18.0.0/16"],
    ],
    [
      '[cidrsubnets("10.1.0.0/16", 4, 8), cidrhost("fd00:fd12:3456:7890::/64", 34)]',
      [["10.1.0.0/20", "10.1.16.0/24"], "fd00:fd12:3456:7890::22"],
    ],
    ['[tonumber("5"), tostring(5), tobool("true"), tolist(toset(["b", "a"]))]', [5, "5", true, ["a", "b"]]],
    ['[can(regex("x", "y")), try(regex("x", "y"), "no"), try([1][4], "none")]', [false, "no", "none"]],
    ["length([for v in range(3) : v]...)", 3],
  ])("%s", (expression, expected) => {
    if (expression.includes("..."))
      expect(messageOf(`job "x" {\n meta = { v = ${expression} }\n}`)).toContain("Too many");
    else expect(value(expression)).toEqual(expected);
  });

  test.each([
    ["", []],
    [
      'a,b\r\n\n1,"x\n""y"""\n 2 ,\r\n',
      [
        { a: "1", b: 'x\n"y"' },
        { a: " 2 ", b: "" },
      ],
    ],
    ["a,b\n1,", [{ a: "1", b: "" }]],
  ])("csvdecode reads %j", (text, rows) => expect(value(`csvdecode(${JSON.stringify(text)})`)).toEqual(rows));

  test.each([
    ["a,b\n1\n", "line 2 does not have the same number of fields as the header"],
    ['a,b\n1,"2\n3,4\n', "line 2 is not valid CSV"],
    ['a,b\n1,2"\n', "line 2 is not valid CSV"],
    ["a,b\r1,2\r", "line 1 is not valid CSV"],
  ])("csvdecode refuses %j", (text, message) =>
    expect(messageOf(`job "x" {\n meta = { v = csvdecode(${JSON.stringify(text)}) }\n}`)).toContain(message),
  );

  test("bcrypt gives another hash each time, which fits the text, and refuses what would take too long", () => {
    const hash = String(value('bcrypt("secret", 4)'));
    expect(hash).toMatch(/^\$2[aby]\$04\$/);
    expect(compareSync("secret", hash)).toBe(true);
    expect(messageOf('job "x" {\n meta = { v = bcrypt("secret", 31) }\n}')).toContain("from 4 to 14");
  });

  test("aliases in YAML that grow without end are refused", () => {
    const lines = Array.from(
      { length: 12 },
      (_, at) => `x${at}: &x${at} [${at === 0 ? "1" : `*x${at - 1},`.repeat(9)}]`,
    );
    expect(value(`try(yamldecode("${lines.join("\\n")}"), "refused")`)).toBe("refused");
  });

  test("files, where they are allowed", () => {
    const directory = mkdtempSync(join(tmpdir(), "hcl-test-"));
    writeFileSync(join(directory, "a.txt"), "content");
    writeFileSync(join(directory, "b.tpl"), "hello ${name}%{ for x in list }, ${x}%{ endfor }");
    expect(value('[file("a.txt"), fileexists("z"), basename("/x/y")]', { directory })).toEqual(["content", false, "y"]);
    expect(value('tolist(fileset(".", "*.txt"))', { directory })).toEqual(["a.txt"]);
    expect(value('templatefile("b.tpl", { name = "you", list = [1, 2] })', { directory })).toBe("hello you, 1, 2");
    expect(messageOf('job "x" {\n name = file("a.txt")\n}')).toContain("filesystem function disabled");
  });
});

describe("variables and locals", () => {
  const file = (type: string, rest = ""): string =>
    `variable "v" {\n  ${type}\n  ${rest}\n}\njob "x" {\n  meta = { v = jsonencode(var.v) }\n}\n`;
  const given = (text: string, variables: JobFileOptions["variables"]): unknown =>
    JSON.parse((parse(text, { variables: variables ?? {} }) as { Meta: { v: string } }).Meta.v);

  test("flags stand above files, files above the environment, that above the default", () => {
    const text = file("type = string", 'default = "d"');
    const environment = { NOMAD_VAR_v: "env", NOMAD_VAR_other: "ignored" };
    const files = [
      { filename: "1", text: 'v = "one"' },
      { filename: "2", text: '{"v": "two"}' },
    ];
    expect(given(text, {})).toBe("d");
    expect(given(text, { environment })).toBe("env");
    expect(given(text, { environment, files })).toBe("two");
    expect(given(text, { environment, files, flags: { v: "flag" } })).toBe("flag");
  });

  test.each([
    ["type = number", "5", 5],
    ["type = list(string)", '["a", 1]', ["a", "1"]],
    ["type = map(number)", '{ a = "1" }', { a: 1 }],
    ["type = set(string)", '["b", "a", "b"]', ["a", "b"]],
    ["type = object({ a = string, b = optional(number, 2) })", '{ a = "x" }', { a: "x", b: 2 }],
    ["type = tuple([string, number])", '["a", "2"]', ["a", 2]],
    ["type = bool", "true", true],
    ["type = any", "[1]", [1]],
    ["type = any", "plain text", "plain text"],
    // Versions, dates and commits are no numbers.
    ["", "1.10", "1.10"],
    ["", "2024-01-02", "2024-01-02"],
    ["", "1234567e2", "1234567e2"],
  ])("%s takes %s", (type, text, expected) => {
    expect(given(file(type), { flags: { v: text } })).toEqual(expected);
  });

  test.each([
    [
      file("type = number"),
      { flags: { v: "5x" } },
      "does not match the type number: a number is required, not a string",
    ],
    [file(""), {}, 'Unset variable "v"'],
    [file('default = "a"'), { flags: { w: "1" } }, 'did you mean "v"?'],
    [
      file('default = "a"', 'validation {\n condition = var.v == "b"\n error_message = "must be b"\n}'),
      {},
      "must be b",
    ],
  ])("refused: %s", (text, variables, expected) => {
    expect(messageOf(text, { variables })).toContain(expected);
  });

  test("a variables block declares one with a default for each line", () => {
    const text =
      'variables {\n  v = "redis"\n  count = 2\n}\njob "x" {\n  meta = { v = jsonencode([var.v, var.count]) }\n}\n';
    expect(given(text, {})).toEqual(["redis", 2]);
    expect(given(text, { flags: { count: "3" } })).toEqual(["redis", 3]);
    expect(messageOf(`variable "v" {}\n${text}`)).toContain('The variable "v" is declared twice');
    expect(messageOf(`variables {\n  v {}\n}\n${text}`)).toContain(
      "A variables block may contain only NAME = VALUE lines",
    );
  });

  test("locals in any order; a circle is an error", () => {
    const text = 'locals {\n  a = "${local.b}!"\n}\nlocals {\n  b = "x"\n}\njob "x" {\n  name = local.a\n}';
    expect(parse(text)["Name"]).toBe("x!");
    expect(messageOf('locals {\n a = local.b\n b = local.a\n}\njob "x" {}')).toContain("depends on itself");
  });
});

describe("blocks", () => {
  test("secret blocks of a job and a group are those of each task that has none of their name", () => {
    const secret = (name: string, path: string): string =>
      `secret "${name}" {\n provider = "nomad"\n path = "${path}"\n}`;
    const text = `job "a" {
      ${secret("all", "job")}
      group "g" {
        ${secret("db", "group")}
        task "one" {
          driver = "exec"
          ${secret("db", "own")}
        }
        task "two" { driver = "exec" }
      }
    }`;
    const { TaskGroups: groups } = parse(text) as { TaskGroups: { Tasks: { Secrets: { Path: string }[] }[] }[] };
    const paths = groups[0]?.Tasks.map(({ Secrets }) => Secrets.map(({ Path }) => Path));
    expect(paths).toEqual([
      ["own", "job"],
      ["group", "job"],
    ]);
  });

  test("dynamic blocks", () => {
    const job = parse(`job "x" {
      group "g" {
        network {
          dynamic "port" {
            for_each = { http = 80, db = 0 }
            labels   = [port.key]
            content {
              static = port.value
            }
          }
        }
      }
    }`) as unknown as { TaskGroups: [{ Networks: [Record<string, { Label: string; Value: number }[]>] }] };
    const [network] = job.TaskGroups[0].Networks;
    expect(network["ReservedPorts"]).toMatchObject([{ Label: "http", Value: 80 }]);
    expect(network["DynamicPorts"]).toMatchObject([{ Label: "db", Value: 0 }]);
  });

  test("what a job and a group wait for; the key is absent where they wait for nothing", () => {
    const job = parse(`job "x" {
      depends_on {
        job = "db"
      }
      group "g" {
        depends_on {
          job       = "migrate"
          group     = "schema"
          namespace = "data"
          condition = "complete"
        }
      }
      group "h" {}
    }`) as unknown as { DependsOn: object[]; TaskGroups: object[] };
    expect(job.DependsOn).toEqual([{ Job: "db", Group: "", Namespace: "", Condition: "healthy" }]);
    const own = { Job: "migrate", Group: "schema", Namespace: "data", Condition: "complete" };
    expect(job.TaskGroups[0]).toMatchObject({ DependsOn: [own] });
    expect(job.TaskGroups[1]).not.toHaveProperty("DependsOn");
  });

  test("what only the node knows stays", () => {
    const job = parse('job "x" {\n  meta { a = "${attr.cpu.arch} ${NOMAD_PORT_http} ${upper("b")} $${x}" }\n}');
    expect(job["Meta"]).toEqual({ a: "${attr.cpu.arch} ${NOMAD_PORT_http} B ${x}" });
  });

  test("numbers are counted in decimals, and those of many digits keep them all", () => {
    const job = parse(`job "x" {
      priority = 50 * 1.1
      meta {
        sum      = 0.1 + 0.2
        guild    = 175928847299117063
        negative = -1759288472991170637
        json     = jsonencode([175928847299117063, tonumber("175928847299117063")])
      }
    }`);
    expect(job["Priority"]).toBe(55);
    expect(job["Meta"]).toEqual({
      sum: "0.3",
      guild: "175928847299117063",
      negative: "-1759288472991170637",
      json: "[175928847299117063,175928847299117063]",
    });
  });

  test.each([
    ['job "x" {\n  meta = { a = null }\n}', '"a" in "meta" must be text, not null'],
    ['job "x" {\n  meta = { a = "b", c = [1] }\n}', '"c" in "meta" must be text, not a list'],
    ['job "x" {\n  meta {\n    "a.b" = 1\n  }\n}', 'as in meta = { "a.b" = "c" }'],
    ['job "x" {\n  grup "g" {}\n}', 'Blocks of type "grup" are not expected here. Did you mean "group"?'],
    ['job "x" {\n  priorty = 5\n}', 'An argument named "priorty" is not expected here. Did you mean "priority"?'],
    ['job "x" {\n  priority = "high"\n}', '"priority" must be a whole number, not "high"'],
    ['job "x" {\n  group "g" {\n    shutdown_delay = "5 s"\n  }\n}', 'a duration such as "30s"'],
    ['job "x" {\n  update {}\n  update {}\n}', "Only one update block is allowed here; the first is on line 2."],
    ["job {\n}", "Missing name for job"],
    ["", '"job" block not found'],
    ['foo "x" {}', 'Expected a job, variable or locals block, not "foo"'],
    ['job "x" {\n  datacenters = "dc1"\n}', "must be a list of strings"],
    ['job "x" {\n  type {}\n}', 'Did you mean to define argument "type"'],
  ])("%s", (text, expected) => {
    expect(messageOf(text)).toContain(expected);
    expect(messageOf(text)).toMatch(/job\.hcl|<nil>/);
  });
});

test("what would exhaust the stack is refused, with its place", () => {
  const value = (text: string): string => messageOf(`job "a" {\n  meta = { a = ${text} }\n}`);
  expect(value(`1${"+1".repeat(100_000)}`)).toMatch(
    /^job\.hcl:2,\d+-\d+: Too long; An expression may chain at most 1000 operators/,
  );
  expect(value(`var${"[0]".repeat(50_000)}`)).toContain("Too long");
  const locals = Array.from({ length: 300 }, (_, i) => `a${i + 1} = ${"[".repeat(200)}local.a${i}${"]".repeat(200)}`);
  const text = `locals {\na0 = 1\n${locals.join("\n")}\n}\njob "a" { meta = { a = jsonencode(local.a300) } }`;
  expect(messageOf(text)).toContain("nested too deeply");
});
