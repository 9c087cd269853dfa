import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";

import { expect, test } from "@jest/globals";
import { PROBLEM_KINDS } from "@steppe/structs";

import { blocksOf, manualPages, ROOT } from "../../support/manual/blocks.js";
import { unknownFlags, unknownInSpan, unknownInText } from "../../support/manual/names.js";

/** What looks like a name of Steppe's, and is none. */
const EXCEPTIONS: Readonly<Record<string, RegExp>> = {
  // Names of Nomad, Consul, Terraform, Vault, Prometheus, PostgreSQL, Caddy and QEMU.
  "compatibility.md":
    /^(alloc pause|operator utilization|operator client-state|-tag|-wan|(acl|consul|config)_\w+|default_policy|prepared_query|certificate_authority|catalog_entry|agent_service|autopilot_config|ignore_changes)$/,
  "differences-from-nomad.md": /^(alloc pause|job_acl)$/,
  "vault.md": /^token_no_default_policy$/,
  "metrics-and-logs.md": /^exported_job$/,
  "monitoring.md": /^exported_job$/,
  "https.md": /^client_ip$/,
  "virtual-machines.md": /^-(kernel|drive|cdrom|smbios|vnc|snapshot)$/,
  // The source builds these names from parts.
  "upgrading.md": /^(sprig_default|dispatch_id|periodic_id)$/,
  "consul-settings.ts": /^-steppe$/,
  // Cryptographic labels.
  "machine-key.ts": /^certificate$/,
  "exchange.ts": /^members$/,
  "sealed-box.ts": /^sealed$/,
};

const GENERATED = /^docs\/reference\/(api|cli|configuration|drivers|job-file|metrics)\.md$/;

const read = (file: string): string => readFileSync(join(ROOT, file), "utf8");

const sources = readdirSync(join(ROOT, "packages"))
  .map((name) => `packages/${name}/src`)
  .filter((folder) => folder !== "packages/sim/src" && existsSync(join(ROOT, folder)))
  .flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((file) => `${folder}/${file}`),
  )
  .filter((file) => /\.tsx?$/.test(file))
  .map((file) => ({ file, text: read(file).replaceAll(/^ *(\/\/|\/?\*).*/gm, "") }));

/** A name without its block may be a setting, a field of a job or a key of Compose. The source must have the word. */
const SOURCE_WORDS = new Set(sources.flatMap(({ text }) => text.match(/\b[a-z0-9]+_\w+/g) ?? []));
const SNAKE_CASE = /^(?!nomad_|steppe_)[a-z]+(_[a-z0-9]+)+(?=$| = )/;

function unknownInPage(page: string): string[] {
  const prose = read(page).replaceAll(/^ *```[^]*?^ *```$/gm, "");
  const spans = [...prose.matchAll(/`([^`\n]+)`/g)].map(([, span]) => span);
  return [
    ...blocksOf(page).flatMap(({ lines, output }) => unknownInText(lines + output)),
    ...spans.flatMap(unknownInSpan),
    ...spans.flatMap((span) => SNAKE_CASE.exec(span)?.[0] ?? []).filter((word) => !SOURCE_WORDS.has(word)),
  ];
}

/** A message is a string with a space, or a `code` element of the web interface. */
function unknownInMessages(source: string): string[] {
  const literals = source.matchAll(/(["'`])((?:\\.|(?!\1)[^\\\n])*)\1|<code>([^<]+)</g);
  return [...literals]
    .map(([, , text, code]) => (text ?? code).replaceAll(/\$\{[^}]*\}?|\{\S+\}/g, " VALUE"))
    .map((text) => text.replaceAll("\\n", "\n").replaceAll("\\", ""))
    .filter((text) => text.includes(" "))
    .flatMap((text) => [
      ...unknownInText(text),
      ...(text.match(/\b(add|with|without|give|use|needs|or|and) `?-[a-z-]+/gi) ?? []).flatMap(unknownFlags),
    ]);
}

test("every command, flag and setting that the manual or a message names exists", () => {
  const pages = ["README.md", ...manualPages().filter((page) => !GENERATED.test(page))];
  const found = [
    ...pages.map((file) => ({ file, names: unknownInPage(file) })),
    ...sources.map(({ file, text }) => ({ file, names: unknownInMessages(text) })),
  ].flatMap(({ file, names }) => names.map((name) => ({ file, name })));
  expect(found.filter(({ file, name }) => !EXCEPTIONS[basename(file)]?.test(name))).toEqual([]);
});

test.each([
  ["steppe node purge ID", "node purge"],
  ["steppe deploy", "deploy"],
  ["migrate swich", "migrate swich"],
  ["job stop web -wipe", "job stop -wipe"],
  ["A=b steppe cluster remove -reset x | jq -r .", "cluster remove -reset"],
  ["steppe alloc exec -task a -shell ID ls -l", "alloc exec -shell"],
  ["-no-such-flag", "-no-such-flag"],
  ["server.snapshots.every", "server.snapshots.every"],
  ['client { meta { a = "b" } reserved { ram = 1 } }', "client.reserved.ram"],
])("%s names something that does not exist", (span, name) => {
  expect(unknownInSpan(span)).toEqual([name]);
});

test("a message is read past its values", () => {
  const source = 'fail(`run \\`steppe job stop ${id} -wipe\\``, "set tls.automatic, or add -no-such-flag");';
  expect(unknownInMessages(source)).toEqual(["job stop -wipe", "tls.automatic", "-no-such-flag"]);
});

test.each(["on-call.md", "monitoring.md"])("%s has a row for every kind of problem", (page) => {
  const text = read(`docs/operating/${page}`);
  expect(Object.keys(PROBLEM_KINDS).filter((kind) => !text.includes(`\n| \`${kind}\` `))).toEqual([]);
});
