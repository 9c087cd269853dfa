#!/usr/bin/env node
// Writes docs/reference/ from the tables that the code runs on (endpoints, commands, the configuration's and the job's schema); with
// --check it only says whether it is current.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { relative } from "node:path";
import { fileURLToPath } from "node:url";

import { SETTINGS } from "@steppe/agent/configuration";
import { endpointEntries, methodsOf } from "@steppe/api";
import { CONNECTION_FLAGS, commands } from "@steppe/cli";
import { DRIVER_FIELDS } from "@steppe/drivers";
import { JOB_FILE_MANUAL, UNSUPPORTED_JOB_BLOCKS } from "@steppe/hcl";
import { describeMetric, METRICS } from "@steppe/structs";
import { format } from "prettier";

import { policyTables } from "./policy-tables.mjs";

const DIRECTORY = fileURLToPath(new URL("../docs/reference/", import.meta.url));
const NOTE = "<!-- Written by scripts/reference.mjs: change the tables, not this page. -->";
/** Markdown shows `&lt;` as it is between backticks. */
const escaped = (text) =>
  String(text)
    .replaceAll("|", "\\|")
    .replaceAll(/`[^`]*`|</g, (found) => (found === "<" ? "&lt;" : found));
const table = (headings, rows) =>
  [headings, headings.map(() => "---"), ...rows].map((row) => `| ${row.map(escaped).join(" | ")} |`).join("\n");

const METHODS = { GET: "read list", PUT: "create change register", DELETE: "delete" };

/** Whether an endpoint's summary says more than its method and its path. */
function explainsMore({ method, path, summary }) {
  const words = `${path.replaceAll(/[/:+-]/g, " ")} ${METHODS[method] ?? ""}`;
  return saysMore({ name: words, summary });
}

const CHANGES = `## Changes to a list

A list marked GET↻± can send only what has changed. Ask with \`changes\`, and then again with the \`X-Nomad-Index\` of the last answer:

\`\`\`sh
curl -i 'http://127.0.0.1:4646/v1/jobs?changes'                     # the whole list, and X-Nomad-Index: 812
curl -i 'http://127.0.0.1:4646/v1/jobs?changes&index=812&wait=60s'  # {"Written": [{"ID": "web", ...}], "Removed": []}
\`\`\`

- \`Written\` contains the rows that are new or changed. \`Removed\` contains the keys of rows that are deleted or no longer match \`filter\`; you may not have had all of them.
- The content type of changes is \`application/vnd.steppe.changes+json\`.
- An answer of type \`application/json\` is the whole list, and replaces what you have. Servers send it when they no longer have all changes since \`index\`: after a restart, after about 8000 changes or 32 MiB of replaced rows, or when more than 1000 rows or the rights of the token have changed.
- You can ask another server each time, also with \`stale\`. Pages (\`per_page\`) are always whole.`;

/** What one method of a path needs and does; ↻ where it can wait for a change, ± where it can send only what has changed. */
function methodRow(endpoint) {
  const [method] = methodsOf(endpoint);
  const right = endpoint.capability === "none" ? "" : ` \`${endpoint.capability}\``;
  return [
    `${method}${endpoint.blocking ? "↻" : ""}${endpoint.rowKey ? "±" : ""}${right}`,
    explainsMore({ ...endpoint, method }) ? endpoint.summary : "",
  ];
}

/** Where the methods of a path do different things, each sentence names its method. */
function describeMethods(methods) {
  const [[, first]] = methods;
  if (methods.every(([, text]) => text === first)) return first;
  return methods.flatMap(([method, text]) => (text === "" ? [] : `${/^\w+/.exec(method)}: ${text}`)).join(" ");
}

/** Paths by their first word, a row each. */
function apiPage() {
  const endpoints = endpointEntries.map(([, endpoint]) => endpoint);
  const [unsupported, supported] = [true, false].map((is) =>
    endpoints.filter(({ kind }) => (kind === "unsupported") === is).sort(byPath),
  );
  const supportedPaths = new Set(supported.map(({ path }) => path));
  // `/v1/jobs` belongs to `/v1/job/:id`.
  const words = new Set(supported.map(({ path }) => path.split("/")[2]));
  const areaOf = ({ path }) => {
    const [, version, word] = path.split("/");
    return version !== "v1" ? "" : words.has(word.replace(/s$/, "")) ? word.replace(/s$/, "") : word;
  };
  const areas = Map.groupBy(supported, areaOf);
  const isSmall = ([area, endpoints]) => area === "" || endpoints.length < SECTION_FROM;
  const sections = Map.groupBy([...areas], (area) => (isSmall(area) ? "Others" : area[0]));
  const texts = [...sections].sort(
    ([left], [right]) => (left === "Others") - (right === "Others") || byKey([left], [right]),
  );
  return [
    "# The HTTP API",
    NOTE,
    "The API is on port 4646. `/v1/openapi.json` of every agent describes all parameters, bodies and answers, and `/docs` shows them as a page.",
    "- The token goes into the header `X-Nomad-Token`. The right that it needs stands beside the method; `a|b` means one of them, `a+b` both. `any` is any valid token. Without a right, no token is needed, or only a node's own secret.\n- Unless the table says more, GET reads, PUT creates or changes, and DELETE deletes. PUT can be POST too. `?region=` and `?namespace=` choose where.\n- GET↻ waits for a change after `index`, for `wait` at most. [Using the API](../running-jobs/using-the-api.md) explains this, `stale`, filters and pages.\n- Lists take `prefix`, `filter`, `per_page`, `next_token` and `reverse`.\n- GET↻± can send [only the rows that have changed](#changes-to-a-list).\n- `:id+` can contain slashes.",
    CHANGES,
    ...texts.map(([title, areas]) => {
      const paths = Map.groupBy(
        areas.flatMap(([, endpoints]) => endpoints),
        ({ path }) => path,
      );
      const rows = [...paths].map(([path, endpoints]) => {
        const methods = endpoints.map(methodRow);
        const rights = Map.groupBy(methods, ([method]) => method.replace(/^\S+/, ""));
        const names = [...rights].map(
          ([right, same]) => `${same.map(([method]) => method.split(" ")[0]).join(" ")}${right}`,
        );
        return [`\`${path}\``, names.join(", "), describeMethods(methods)];
      });
      return `## ${title}\n\n${table(["Path", "Method, right", "Meaning"], rows)}`;
    }),
    "## Not supported",
    "These paths answer 501 with the reason:",
    `${unsupported.map((endpoint) => `\`${supportedPaths.has(endpoint.path) ? `${methodsOf(endpoint)[0]} ` : ""}${endpoint.path}\``).join(", ")}.`,
  ].join("\n\n");
}

const flagName = (name, kind) =>
  `\`-${name}${kind === "switch" ? "" : kind === "list" ? "=VALUE…" : `=${kind.toUpperCase()}`}\``;
/** Flags that mean the same share a row. */
const flagRows = (flags) =>
  [...Map.groupBy(flags, ([, { help }]) => help)].map(([help, same]) => [
    same.map(([name, { kind }]) => flagName(name, kind)).join(", "),
    help,
  ]);
const explains = ([, { help }]) => !help.startsWith("accepted for compatibility");

/** Flags that so many commands have stand at the top. */
const SHARED_BY = 6;
/** Groups of fewer commands stand together at the end. */
const SECTION_FROM = 3;
const PLAIN_WORDS = "a an the or one list show create change".split(" ").map(stemOf);

function stemOf(word) {
  return word.toLowerCase().replace(/ies$/, "y").replace(/e?s?$/, "");
}

/** Whether a command's summary says more than its name: `acl policy list` lists ACL policies. */
function saysMore({ name, summary }) {
  const known = [...PLAIN_WORDS, ...name.split(/[ -]/).map(stemOf)];
  return summary.split(/[^\w]+/).some((word) => !known.includes(stemOf(word)));
}

/** A command's row, and one for each flag that no row above explains. */
function commandRows(command, general, explained) {
  const flags = Object.entries(command.flags ?? {}).filter(
    (flag) => explains(flag) && general[flag[0]]?.help !== flag[1].help,
  );
  const isKnown = ([name, { help }]) => explained.get(name) === help;
  const own = flags.filter((flag) => !isKnown(flag));
  const repeated = flags.filter(isKnown).map(([name]) => `\`-${name}\``);
  for (const [name, { help }] of own) explained.set(name, help);
  const text = [
    (saysMore(command) || flags.length > 0) && `${command.summary[0].toUpperCase()}${command.summary.slice(1)}.`,
    repeated.length > 0 && `Also ${repeated.join(", ")}.`,
  ];
  const name = [command.name, command.arguments].filter(Boolean).join(" ");
  return [[`**\`${name}\`**`, text.filter(Boolean).join(" ")], ...flagRows(own)];
}

/** Commands by the first word of their names. */
function cliPage() {
  const flags = commands.flatMap((command) => Object.entries(command.flags ?? {})).filter(explains);
  const often = [...Map.groupBy(flags, ([name, { help }]) => `${name} ${help}`).values()]
    .filter(({ length }) => length >= SHARED_BY)
    .sort((left, right) => right.length - left.length);
  // Of one name the commonest: what another command means by it stands there.
  const shared = Object.fromEntries([...Map.groupBy(often, ([[name]]) => name).values()].map(([[flag]]) => flag));
  const areas = Map.groupBy(commands, ({ name }) => name.split(" ")[0]);
  const sections = Map.groupBy([...areas], ([area, { length }]) => (length < SECTION_FROM ? "Other commands" : area));
  const texts = [...sections].sort(([left], [right]) => (left === "Other commands") - (right === "Other commands"));
  return [
    "# The command line",
    NOTE,
    "`steppe COMMAND -help` shows a command with all its flags, and `steppe -help` all commands. Flags take one dash or two, before or after the arguments; those with `…` may be repeated. Defaults are in brackets.",
    "A flag that has no effect in a call gets a warning on stderr: `-namespace` for an object that has none, `-json` with `-t`, or a flag of Nomad's for something that Steppe does not do. It is refused where the command would otherwise do more or less than you asked, as in `intention allow -namespace` or `node drain -force -deadline`. Variables and contexts get neither.",
    "`-y` is `-yes`, and `list` is `status` for jobs, allocations, nodes, volumes and plugins. For a command of `consul`, `docker` or `kubectl`, such as `get pods`, the error names Steppe's. A file named `-` is the standard input or output; where that cannot work, as for a new recovery key, it is refused.",
    "A command that deletes or stops something acts on a prefix of an ID only [when it is confirmed](retention.md#names-ids-and-prefixes).",
    "An error is one line, and exit code 1; `STEPPE_DEBUG=1` adds the stack. [Exit codes](../running-jobs/exit-codes.md) has the others, and what each command waits for.",
    "`run`, `plan`, `stop`, `status`, `validate`, `inspect`, `init`, `logs`, `exec` and `fs` work without their first word. `steppe agent -config=FILE_OR_DIRECTORY` starts an agent, and `steppe agent -dev` one with temporary state. Its other flags override [settings](configuration.md).",
    "## Common flags",
    table(
      ["Flag", "Meaning"],
      flagRows([...Object.entries(shared), ...Object.entries(CONNECTION_FLAGS).filter(explains)]),
    ),
    ...texts.map(([title, areas]) => {
      const explained = new Map();
      const rows = areas.flatMap(([, commands]) =>
        commands.flatMap((command) => commandRows(command, shared, explained)),
      );
      const plain = rows.filter(([, meaning]) => meaning === "");
      const others = table(
        ["Command, flag", "Meaning"],
        rows.filter((row) => !plain.includes(row)),
      );
      const names = plain.map(([name]) => name.replaceAll("**", "")).join(", ");
      return `## ${title}\n\n${others}${names && `\n\nWith common flags only: ${names}.`}`;
    }),
  ].join("\n\n");
}

/** The blocks of a job file, in the order in which a reader meets them. */
function jobPage() {
  const blocks = Object.entries(JOB_FILE_MANUAL).map(([name, { parentBlocks, about, fields }]) => {
    const rows = Object.entries(fields).map(([field, [byDefault, meaning]]) => [
      `\`${field}\``,
      byDefault === "`false`" ? "" : byDefault,
      meaning.replace(/\.$/, ""),
    ]);
    const arguments_ = rows.length === 0 ? [] : [table(["Argument", "Default", "Meaning"], rows)];
    return [`## ${name}`, `In ${parentBlocks}. ${escaped(about)}`, ...arguments_].join("\n\n");
  });
  const without = Object.entries(UNSUPPORTED_JOB_BLOCKS).map(([name, why]) => `- \`${name}\`: ${why}`);
  return [
    "# The job file",
    NOTE,
    "Job files are HCL; [Jobs](../running-jobs/jobs.md) has examples. An argument without a default is off or empty. Durations are texts such as `1h30m`. Unknown blocks and arguments are refused. A file can also be JSON, in HCL's form or the API's; `steppe job schema` prints a schema for editors.",
    ...blocks,
    "## Not supported",
    without.join("\n"),
  ].join("\n\n");
}

/** Every setting below a block, with its name there. */
function* settingRows(block, path = "") {
  for (const [name, row] of Object.entries(block.properties)) {
    const [kind] = Object.values(row.patternProperties ?? {});
    const inner = row.properties === undefined ? kind : row;
    const key = `${path}${name}`;
    if (row.about !== "" || row.instead !== undefined) yield [key, row];
    if (inner?.properties !== undefined) yield* settingRows(inner, kind === undefined ? `${key}.` : `${key}.NAME.`);
  }
}

/** Where nothing is set, most are off, 0 or empty: that is said once, at the top. */
function settingDefault({ byDefault, otherwise, properties, patternProperties }) {
  if (otherwise !== undefined) return otherwise;
  if (!byDefault || properties !== undefined || patternProperties !== undefined) return "";
  return [byDefault]
    .flat()
    .map((one) => `\`${one}\``)
    .join(", ");
}

function settingText({ about, anyOf, reloads }) {
  const words = anyOf?.map(({ const: word }) => `\`${word}\``).join(", ");
  const named = words === undefined || about.includes("`") ? about : `${about}: ${words}`;
  return reloads ? `${named} ↻` : named;
}

function configurationPage() {
  const settings = [...settingRows(SETTINGS)];
  const used = settings.filter(([, row]) => row.instead === undefined);
  const blocks = Map.groupBy(used, ([key]) => (key.includes(".") ? key.split(".")[0] : ""));
  const sections = [...blocks].map(([block, settings]) => {
    const rows = settings.map(([key, row]) => [
      `\`${block === "" ? key : key.slice(block.length + 1)}\``,
      settingDefault(row),
      settingText(row),
    ]);
    return `${block === "" ? "" : `## ${block}\n\n`}${table(["Setting", "Default", "Meaning"], rows)}`;
  });
  const without = settings.filter(([, row]) => row.instead !== undefined);
  return [
    "# The agent's configuration",
    NOTE,
    "These are the settings in the files that `steppe agent -config` reads, HCL or JSON. Each section is a block. `reserved.cpu` is `cpu` in the block `reserved`. A setting without a default is off, 0 or empty. Durations are texts such as `30s`. Addresses can be go-sockaddr templates, such as `{{ GetPrivateIP }}`.",
    "Settings with ↻ change when the agent gets a `SIGHUP`, the others when it restarts. Unknown settings are refused.",
    ...sections,
    "## Without effect",
    "Nomad's files may have these settings too. They do nothing here, and the agent's log says what to use instead.",
    `${without.map(([key]) => `\`${key}\``).join(", ")}.`,
  ].join("\n\n");
}

const PUBLISHERS = {
  agent: "Every agent",
  server: "Servers",
  leader: "The leader",
  client: "Node agents",
  "client, for each task": "Tasks, by their node agent",
};

/** Metrics by who publishes them, and by their labels. */
function metricsPage() {
  const byOrigin = Map.groupBy(Object.entries(METRICS), ([, { from }]) => from);
  const sections = [...byOrigin].map(([from, metrics]) => {
    const tables = [...Map.groupBy(metrics, ([, { labels }]) => labels.join())].map(([, alike]) => {
      const labels = alike[0][1].labels.map((label) => `\`${label}\``).join(", ");
      const rows = alike.map(([name, metric]) => [
        `\`${name}\``,
        describeMetric(metric) + { gauge: "", counter: " ↑", summary: " ⏱" }[metric.kind],
      ]);
      return [...(labels === "" ? [] : [`Labels: ${labels}.`]), table(["Name", "Meaning"], rows)].join("\n\n");
    });
    return [`## ${PUBLISHERS[from]}`, ...tables].join("\n\n");
  });
  return [
    "# The metrics",
    NOTE,
    "`/v1/metrics` of each agent has its own metrics. With `format=prometheus` the names have underscores instead of dots, and there are figures of the process (`nodejs_*`, `process_*`). All have the label `host`. Those with ↑ are counters, those with ⏱ timers, the others gauges. Counters with labels are only in Prometheus' format. Series of a dispatched or periodic job also have `parent_id`, and `dispatch_id` or `periodic_id`. The names are Nomad's: see [Monitoring](../operating/monitoring.md#prometheus).",
    ...sections,
  ].join("\n\n");
}

/** Fields that can have an effect, those of blocks under `BLOCK.FIELD`. */
function* driverRows(fields, seen = new Set(), path = "") {
  seen.add(fields);
  for (const [name, { byDefault, about, refused, fields: inner }] of Object.entries(fields)) {
    if (refused !== undefined) continue;
    const absent = byDefault === undefined || ["false", "0", "0s"].includes(byDefault);
    yield [`\`${path}${name}\``, absent ? "" : byDefault, about.replace(/\.$/, "")];
    if (inner !== undefined && !seen.has(inner)) yield* driverRows(inner, seen, `${path}${name}.`);
  }
}

/** Fields by driver; what an earlier driver has too is only named. */
function driverTables(part, titleOf) {
  const known = new Map();
  return Object.entries(DRIVER_FIELDS).map(([driver, fields]) => {
    const rows = [...driverRows(fields[part])];
    const firstOf = (row) => known.get(row.join());
    const own = rows.filter((row) => firstOf(row) === undefined);
    const shared = [
      ...Map.groupBy(
        rows.filter((row) => !own.includes(row)),
        firstOf,
      ),
    ].map(([other, same]) => `As for \`${other}\`: ${[...new Set(same.map(([name]) => name))].join(", ")}.`);
    for (const row of own) known.set(row.join(), driver);
    const tables = own.length === 0 ? [] : [table(["Argument", "Default", "Meaning"], own)];
    return [`### ${titleOf(driver)}`, ...tables, ...shared].join("\n\n");
  });
}

function driversPage() {
  return [
    "# The drivers",
    NOTE,
    "An argument without a default is off or empty. Arguments in brackets, such as (`allow_privileged`), are settings that the node must have for it. Unknown arguments are refused.",
    "## Tasks: `config`",
    ...driverTables("task", (driver) => driver),
    "## Nodes: `plugin`",
    'These are settings of the agent: `plugin "docker" { config { ... } }`. To offer only some drivers, set `client { options { "driver.allowlist" = "docker,exec" } }`, or `driver.denylist`.',
    ...driverTables("plugin", (driver) => `plugin ${driver}`),
    "## Differences from Nomad",
    driverDifferences(),
  ].join("\n\n");
}

const byKey = ([left], [right]) => (left < right ? -1 : 1);
const byPath = (left, right) => (left.path < right.path ? -1 : 1);

const PAGES = {
  "api.md": apiPage,
  "cli.md": cliPage,
  "drivers.md": driversPage,
  "metrics.md": metricsPage,
  "configuration.md": configurationPage,
  "job-file.md": jobPage,
};

/** Where fields of drivers are not as Nomad's. */
function driverDifferences() {
  const rows = Object.entries(DRIVER_FIELDS).flatMap(([driver, { task, plugin }]) =>
    [task, plugin].flatMap((fields) =>
      [...differences(fields)].map(([name, differs]) => [`\`${driver}\`: \`${name}\``, differs]),
    ),
  );
  const once = Map.groupBy(rows, ([, differs]) => differs);
  return table(
    ["Argument", "Difference"],
    [...once].map(([differs, same]) => [
      [...new Set(same.map(([name]) => name))].join(", "),
      differs.replace(/\.$/, ""),
    ]),
  );
}

function* differences(fields, path = "") {
  for (const [name, { differs, fields: inner }] of Object.entries(fields)) {
    if (differs !== undefined) yield [`${path}${name}`, differs];
    if (inner !== undefined) yield* differences(inner, `${path}${name}.`);
  }
}

/** A hand-written page, with each of `sections` between its markers `<!-- NAME: ... -->` and `<!-- end -->`. */
function withSections(path, sections) {
  return sections.reduce(
    (page, [name, section]) => {
      const marked = new RegExp(`(<!-- ${name}:.*-->)[^]*?(<!-- end -->)`);
      if (!marked.test(page)) throw new Error(`${path} has no marker for "${name}"`);
      return page.replace(marked, (_, start, end) => `${start}\n\n${section}\n\n${end}`);
    },
    readFileSync(path, "utf8"),
  );
}

const COMPATIBILITY = fileURLToPath(new URL("../docs/reference/compatibility.md", import.meta.url));
const POLICIES = fileURLToPath(new URL("../docs/reference/capabilities.md", import.meta.url));
const policySections = () =>
  Object.entries(policyTables()).map(([name, [headings, ...rows]]) => [name, table(headings, rows)]);

const FILES = [
  ...Object.entries(PAGES).map(([name, page]) => [`${DIRECTORY}${name}`, page]),
  [COMPATIBILITY, () => withSections(COMPATIBILITY, [["drivers", driverDifferences()]])],
  [POLICIES, () => withSections(POLICIES, policySections())],
];
for (const [path, page] of FILES) {
  const text = await format(page(), { parser: "markdown", printWidth: 120 });
  if (!process.argv.includes("--check")) writeFileSync(path, text);
  else if (!existsSync(path) || readFileSync(path, "utf8") !== text) {
    console.error(`${relative(process.cwd(), path)} is not current: run node scripts/reference.mjs`);
    process.exitCode = 1;
  }
}
