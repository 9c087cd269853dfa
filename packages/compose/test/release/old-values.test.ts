import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { loadProject, oldValueRisks, translateProject } from "../../src/index.js";

const [OLD, NEW] = ["Zq7old4Xw9Lm2Rt8Vb", "Hk3new6Pd1Sn5Yc0Gf"];

interface Web {
  readonly service?: object;
  readonly files?: Record<string, string>;
}

function releaseOf({ service, files = {} }: Web, tag: number) {
  const directory = mkdtempSync(join(tmpdir(), "shop-"));
  for (const [path, text] of Object.entries({ login: "", ...files })) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text, { mode: text.startsWith("#!") ? 0o755 : 0o644 });
  }
  const services = { web: { image: `app:${tag}`, ...service } };
  const content = JSON.stringify({ name: "shop", services, secrets: { login: { file: "login" } } });
  const loaded = loadProject({ content, file: "compose.yaml", directory, environment: {} });
  const target = { namespace: "default", key: "key", nodeID: "n1", volumes: new Map(), allowsUnlimitedMemory: true };
  const { main, problems } = translateProject(loaded, directory, target);
  expect(problems).toEqual([]);
  return { groups: canonicalizeJob(decodeJob(main!.job)).TaskGroups, variables: main!.variables };
}

function risksOf(before: Web, after: Web): string {
  const [old, now] = [releaseOf(before, 1), releaseOf(after, 2)];
  const values = [...old.variables, ...now.variables];
  return oldValueRisks({ target: old.groups, wanted: old.groups, current: now.groups, values }).join("\n");
}

const variable = (name: string, text: string): Web => ({ service: { environment: { [name]: text } } });
const secret = (text: string, environment = {}): Web => ({
  service: { secrets: ["login"], environment },
  files: { login: text },
});

/** `where` is a variable's name, `command`, `secret`, or the path of a file in a copied directory. */
function webWith(where: string, text: string): Web {
  if (where === "command") return { service: { command: ["sh", "-c", text] } };
  if (where === "secret") return secret(text);
  if (!where.startsWith("/app/")) return variable(where, text);
  return { service: { volumes: ["./app:/app:ro"] }, files: { [where.slice(1)]: text } };
}

const risksOfChange = (where: string, text: string, before: string, after: string): string =>
  risksOf(webWith(where, text.replaceAll("§", before)), webWith(where, text.replaceAll("§", after)));

test.each([
  ["DB_PASSWORD", "§"],
  ["PGPASSWORD", "§"],
  ["SMTP_PASS", "§"],
  ["MYSQL_PWD", "§"],
  ["database__connection__password", "§"],
  ["STRIPE_API_KEY", "§"],
  ["GITHUB_TOKEN", "§"],
  ["DATABASE_URL", "postgres://app:§@db.example.com/app"],
  ["CACHE", "redis://:§@cache"],
  ["DSN", "app:§@tcp(db:3306)/app"],
  ["DSN", "host=db user=app password=§"],
  ["ConnectionStrings__Main", "Server=db;Pwd=§;Timeout=30"],
  ["JDBC", "jdbc:postgresql://db/app?user=app&password=§"],
  ["JAVA_OPTS", "-Xmx1g -Ddb.password=§"],
  ["command", "app --db-password §"],
  ["command", "app --token=§"],
  ["command", "mysqldump -h db -p§ app"],
  ["secret", "§\n"],
  ["secret", "level: info\npassword: §\n"],
  ["/app/database.yml", "db:\n  password: §\n"],
  ["/app/database.yml", "# password: hunter2\npassword: §\n"],
  ["/app/two.yml", "a:\n  password: hunter2\nb:\n  password: §\n"],
  ["/app/config.json", '{"auth":{"apiKey":"§"}}'],
  ["/app/.env", "export DB_PASS=§\n"],
  ["/app/settings.py", "DATABASES = {'PASSWORD': '§'}"],
  ["/app/wp-config.php", "define( 'DB_PASSWORD', '§' );"],
  ["/app/pool.xml", "<password>§</password>"],
  ["/app/msmtprc", "user app\npassword §\n"],
  ["/app/start", "#!/bin/sh\nPGPASSWORD=§ exec app\n"],
  ["/app/db.js", 'connect("mongodb://app:§@db")'],
  ["/app/.pgpass", "db:5432:app:app:§\n"],
  ["APP_KEY", "base64:§"],
  ["SECRET_KEY_BASE", "§"],
  ["API_KEY_STRIPE", "sk_live_§"],
  ["SENTRY_DSN", "https://§00@sentry.example.com/1"],
  ["/app/nginx.conf", 'proxy_set_header Authorization "Bearer §";'],
  ["DB_LOGIN", "§"],
  ["KENNWORT", "§"],
  ["WEBHOOK", "https://hooks.example.com/§"],
  ["command", "app db §"],
  ["/app/userlist.txt", '"app" "§"'],
  ["/app/client.p12", "\0§"],
])("a rollback is refused for another value in %s: %j", (where, text) => {
  const label = { command: "its command", secret: "/run/secrets/login" }[where] ?? where;
  for (const [before, after] of [
    [OLD, NEW],
    ["hunter1", "hunter2"],
  ]) {
    const risks = risksOfChange(where, text, before, after);
    expect(risks).toContain(`web would get old values: ${label}\n`);
    expect(risks).toContain("-allow old-values");
    expect(risks).not.toContain(before);
    expect(risks).not.toContain(after);
  }
  expect(risksOfChange(where, text, OLD, OLD)).toBe("");
});

test.each([
  ["§", "§", true],
  ["§", "app:§", true],
  ["v1.§", "1.§", true],
  ["sha-abcdef§", "abcdef§0123456789abcdef0123456789abcdef0", true],
  ["abcdef§0123456789abcdef0123456789abcdef0", "abcdef§", true],
  ["§", "secret-§", false],
  ["abcdef§", "secret-abcdef§", false],
  ["latest", "abcdef§", false],
])("with the tag %s, the value %s only names the release: %s", (tag, value, isAccepted) => {
  const web = (number: string): Web => ({
    service: { image: `app:${tag.replace("§", number)}`, environment: { X: value.replace("§", number) } },
  });
  expect(risksOf(web("1"), web("2")) === "").toBe(isAccepted);
});

test("a value that was added, removed or renamed counts", () => {
  expect(risksOf({}, variable("A", NEW))).toContain("values: A\n");
  expect(risksOf(variable("A", OLD), {})).toContain("values: A\n");
  expect(risksOf(variable("A", OLD), secret(NEW, { B: "login" }))).toContain("values: A, B, /run/secrets/login\n");
});

test("a health check is no reason to accept an old value, because it need not use it", () => {
  const web = (A: string): Web => ({ service: { environment: { A }, healthcheck: { test: "true" } } });
  expect(risksOf(web(OLD), web(NEW))).toContain("values: A\n");
});

test("labels and limits are no values", () => {
  expect(risksOf({}, { service: { labels: { commit: NEW }, mem_limit: "1g" } })).toBe("");
});

test("a password that looks like a setting does not appear in the refusal", () => {
  expect(risksOfChange("/app/db.yml", "url: pg://app:oursecret=§@db", OLD, NEW)).not.toContain("oursecret");
  expect(risksOfChange("secret", "oursecret=§", OLD, NEW)).not.toContain("oursecret");
});

test.each(["key", "key=", "://a:", "mysql ", " ", "--key ", ":a", "key='"])("a long file of %j is read", (unit) => {
  const long = unit.repeat(120_000 / unit.length);
  expect(risksOfChange("/app/long.conf", `${long}\n\n.\npassword: §`, OLD, NEW)).toContain("/app/long.conf");
});
