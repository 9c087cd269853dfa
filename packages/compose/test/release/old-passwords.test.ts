import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";
import { canonicalizeJob, decodeJob } from "@steppe/structs";

import { loadProject, oldPasswordRisks, translateProject } from "../../src/index.js";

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
  return oldPasswordRisks({ target: old.groups, wanted: old.groups, current: now.groups, values }).join("\n");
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
  ["DB_PASSWORD", "§", "DB_PASSWORD"],
  ["PGPASSWORD", "§", "PGPASSWORD"],
  ["SMTP_PASS", "§", "SMTP_PASS"],
  ["MYSQL_PWD", "§", "MYSQL_PWD"],
  ["database__connection__password", "§", "database__connection__password"],
  ["STRIPE_API_KEY", "§", "STRIPE_API_KEY"],
  ["GITHUB_TOKEN", "§", "GITHUB_TOKEN"],
  ["DATABASE_URL", "postgres://app:§@db.example.com/app", "DATABASE_URL"],
  ["CACHE", "redis://:§@cache", "CACHE"],
  ["DSN", "app:§@tcp(db:3306)/app", "DSN"],
  ["DSN", "host=db user=app password=§", "DSN"],
  ["ConnectionStrings__Main", "Server=db;Pwd=§;Timeout=30", "ConnectionStrings__Main"],
  ["JDBC", "jdbc:postgresql://db/app?user=app&password=§", "JDBC"],
  ["JAVA_OPTS", "-Xmx1g -Ddb.password=§", "JAVA_OPTS"],
  ["command", "app --db-password §", "--db-password"],
  ["command", "app --token=§", "--token"],
  ["command", "mysqldump -h db -p§ app", "its command"],
  ["secret", "§\n", "/run/secrets/login"],
  ["secret", "level: info\npassword: §\n", "/run/secrets/login"],
  ["/app/database.yml", "db:\n  password: §\n", "password in /app/database.yml"],
  ["/app/database.yml", "# password: hunter2\npassword: §\n", "password in /app/database.yml"],
  ["/app/two.yml", "a:\n  password: hunter2\nb:\n  password: §\n", "password in /app/two.yml"],
  ["/app/config.json", '{"auth":{"apiKey":"§"}}', "apiKey in /app/config.json"],
  ["/app/.env", "export DB_PASS=§\n", "DB_PASS in /app/.env"],
  ["/app/settings.py", "DATABASES = {'PASSWORD': '§'}", "PASSWORD in /app/settings.py"],
  ["/app/wp-config.php", "define( 'DB_PASSWORD', '§' );", "DB_PASSWORD in /app/wp-config.php"],
  ["/app/pool.xml", "<password>§</password>", "password in /app/pool.xml"],
  ["/app/msmtprc", "user app\npassword §\n", "password in /app/msmtprc"],
  ["/app/start", "#!/bin/sh\nPGPASSWORD=§ exec app\n", "PGPASSWORD in /app/start"],
  ["/app/db.js", 'connect("mongodb://app:§@db")', "/app/db.js"],
  ["/app/.pgpass", "db:5432:app:app:§\n", "/app/.pgpass"],
])("a rollback is refused for another password in %s: %j", (where, text, label) => {
  for (const [before, after] of [
    [OLD, NEW],
    ["hunter2", "hunter22"],
  ]) {
    const risks = risksOfChange(where, text, before, after);
    expect(risks).toContain(`web would get an old credential (${label}), which has changed since\n`);
    expect(risks).toContain("-allow old-password");
    expect(risks).not.toContain(before);
    expect(risks).not.toContain(after);
  }
  expect(risksOfChange(where, text, OLD, OLD)).toBe("");
});

test.each([
  ["APP_KEY", "base64:§"],
  ["SECRET_KEY_BASE", "§"],
  ["API_KEY_STRIPE", "sk_live_§"],
  ["SENTRY_DSN", "https://§00@sentry.example.com/1"],
  ["/app/nginx.conf", 'proxy_set_header Authorization "Bearer §";'],
])("a rollback is refused for another random value in %s", (where, text) => {
  expect(risksOfChange(where, text, OLD, NEW)).toContain(where);
  expect(risksOfChange(where, text, "a", "b")).toBe("");
});

test.each([
  ["PWD", "§", "/srv/releases/1", "/srv/releases/2"],
  ["PASSENGER_APP_ENV", "§", "staging", "production"],
  ["BYPASS_HOSTS", "§", "alpha", "beta"],
  ["CACHE_BYPASS", "§", "cookie", "header"],
  ["MAX_TOKENS", "§", "4096", "8192"],
  ["MAX_TOKEN", "§", "4096", "8192"],
  ["PASSWORD_MIN_LENGTH", "§", "8", "12"],
  ["PASSWORD_HASHER", "§", "bcrypt", "argon2"],
  ["REQUIRE_PASSWORD", "§", "true", "false"],
  ["TOKEN_URL", "https://§.example.com/token", OLD, NEW],
  ["SORT_KEY", "§", "name", "date"],
  ["CACHE_KEY", "§", OLD, NEW],
  ["GIT_COMMIT", "§", OLD, NEW],
  ["AUTH_CONFIG", `{"client":"${OLD}","ttl":§}`, "5", "10"],
  ["DATABASE_URL", "postgres://app:hunter2@db/app?pool=§", "5", "10"],
  ["DSN", "Password=hunter2;Timeout=§", "5", "10"],
  ["command", "app --password-file /etc/§ --no-password §", "one", "two"],
  ["command", "app --password $$§", "ONE", "TWO"],
  ["secret", "level: §\npassword: hunter2\n", "info", "debug"],
  ["/app/nginx.conf", "fastcgi_pass §:9000;\nproxy_pass http://§;\n", "one", "two"],
  ["/app/login.py", "password = §\nif password == '§': pass", "form.password", "hashed"],
  ["/app/login.ts", "interface Login { password: § }", "Secret", "Hash"],
  ["/app/manage", "#!/usr/bin/env python3\npassword = §\n", "args.first", "args.second"],
  ["/app/token.js", "export§", "{a}", "{b}"],
  ["/app/texts.json", '{"password": "§ your password"}', "Enter", "Type"],
  ["/app/locales/de.json", '{"password": "§"}', "Passwort", "Kennwort"],
  ["/app/login.test.js", 'login({ password: "§" })', "first", "second"],
  ["/app/database.yml", "password: ${§}\ntoken: <%= ENV['§'] %>", "ONE", "TWO"],
  ["/app/database.yml", "# password: §\n", "first", "second"],
  ["/app/database.yml", "password:\n  §: 8\n", "length", "minimum"],
  ["/app/two.yml", "password: hunter2\n§", "", "password: another\n"],
  ["/app/.htpasswd", "ann:hash1\n§", "bob:hash2\n", ""],
])("a rollback is not refused for another setting or code in %s: %j", (where, text, before, after) => {
  expect(risksOfChange(where, text, before, after)).toBe("");
});

test("a credential that was only added or removed is no reason to refuse", () => {
  expect([risksOf({}, variable("API_KEY", NEW)), risksOf(variable("API_KEY", OLD), {})]).toEqual(["", ""]);
});

test("a password that has moved into a secret is the same setting", () => {
  const inSecret = (text: string): Web => secret(`${text}\n`, { DB_PASSWORD_FILE: "/run/secrets/login" });
  expect(risksOf(variable("DB_PASSWORD", OLD), inSecret(NEW))).toContain("(DB_PASSWORD)");
  expect(risksOf(variable("DB_PASSWORD", OLD), inSecret(OLD))).toBe("");
});

test("a password that looks like a setting does not appear in the refusal", () => {
  expect(risksOfChange("/app/db.yml", "url: pg://app:oursecret=§@db", OLD, NEW)).not.toContain("oursecret");
  expect(risksOfChange("secret", "oursecret=§", OLD, NEW)).not.toContain("oursecret");
});

test.each(["key", "key=", "://a:", "mysql ", " ", "--key ", ":a", "key='"])("a long file of %j is read", (unit) => {
  const long = unit.repeat(120_000 / unit.length);
  expect(risksOfChange("/app/long.conf", `${long}\n\n.\npassword: §`, OLD, NEW)).toContain("password in");
});
