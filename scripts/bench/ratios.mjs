// Steppe's figures beside Nomad's and Consul's from the same run, as tables for the terminal,
// docs/internals/benchmarks.md and the README.
import { formatFigure, INTERVAL_ROUNDS_MIN, median, medianInterval } from "./statistics.mjs";

/**
 * @typedef {{ id: string, label: string, unit: string, steppe: number[][], peer: number[] }} Row `peer` has one value
 * for each round, and `steppe` such a list for each version of Node. Only the first version is in all rounds. With
 * --baseline, a row also has `baseline`, which is like `peer`
 * @typedef {{ versions: Record<string, string>, nodes: string[], rows: Row[] }} Beside the first of `nodes` is the one
 * whose figures are shown
 */

/** `targets` has the rows in their order, by the start of their ID, each with the ratio that the project aims for. */
const TABLES = [
  {
    title: "Nomad's API",
    peer: "Nomad",
    targets: {
      "read.leader": 2.5,
      "read.forwarded": 2.5,
      "read.stale": undefined,
      "list.few": undefined,
      "list.many": undefined,
      filter: undefined,
      "register.first": undefined,
      "register.one": 2,
      "register.16": 3,
      "register.64": 3,
      watch: undefined,
      failover: undefined,
      start: undefined,
      "memory.empty": undefined,
      "memory.many": undefined,
    },
  },
  {
    title: "Nomad's API with TLS and ACLs",
    peer: "Nomad",
    suffix: ", with TLS and ACLs",
    targets: {
      "secure.read": 2,
      "secure.register.first": 1,
      "secure.register.one": 2.2,
      "secure.register.16": 2.2,
      "secure.register.64": 2.2,
    },
  },
  { title: "Between regions", peer: "Nomad", targets: { "region.read": 1.5, "region.cost": undefined } },
  { title: "Consul's API", peer: "Consul", targets: { "consul.put": 1.5, "consul.get": 1.5, "consul.health": 1.5 } },
  { title: "The node agent", peer: "Nomad", targets: { agent: undefined } },
  {
    title: "Waiting, beside Nomad",
    peer: "Nomad",
    targets: {
      "waiting.process": 2,
      "waiting.container": 2,
      "waiting.update": 2,
      "waiting.variable": 2,
      "waiting.drain": 2,
      "waiting.dispatch": 2,
      "waiting.status": 2,
      "waiting.page": 2,
    },
  },
  { title: "Waiting, beside Consul", peer: "Consul", targets: { "waiting.dns": 2 } },
];
const HEADLINES = ["secure.register.64", "failover", "start", "memory.many", "agent.memory.tasks"];

/** For each round, how many times better Steppe is on one version of Node: a higher rate, or a lower time or size. */
const ratiosOf = ({ unit, steppe, peer }, node = 0) =>
  steppe[node].map((value, round) => (unit === "/s" ? value / peer[round] : peer[round] / value));

/** By default rounds down, so that no ratio appears to reach a target that it misses. */
function formatRatio(ratio, round = Math.floor) {
  const digits = ratio < 1 ? 2 : 1;
  const scaled = Number((ratio * 10 ** digits).toFixed(6));
  return Number.isFinite(ratio) ? (round(scaled) / 10 ** digits).toFixed(digits) : "-";
}

function formatInterval(row) {
  const interval = medianInterval(ratiosOf(row));
  return interval && `${formatRatio(interval[0])} to ${formatRatio(interval[1], Math.ceil)}`;
}

const figuresOf = (row) => [row.steppe[0], row.peer].map((values) => formatFigure(median(values), row.unit));

/** The tables that have rows, each with its rows in order. */
function tablesOf(rows) {
  return TABLES.map((table) => ({
    ...table,
    rows: Object.entries(table.targets).flatMap(([start, target]) =>
      rows.filter(({ id }) => id.startsWith(start)).map((row) => ({ ...row, target })),
    ),
  })).filter((table) => table.rows.length > 0);
}

/** @param {Beside} beside @returns {{ title: string, cells: string[][] }[]} the cells begin with the headings */
export function ratioTables({ nodes, rows }) {
  const others = nodes.slice(1).map((version) => `Ratio on Node ${version.split(".")[0]}`);
  const cellsOf = (row) => {
    const [ratio, ...otherRatios] = nodes.map((_, node) => formatRatio(median(ratiosOf(row, node))));
    const spread = [formatInterval(row) ?? "-", String(row.peer.length)];
    return [row.label, ...figuresOf(row), ratio, ...spread, row.target?.toFixed(1) ?? "", ...otherRatios];
  };
  return tablesOf(rows).map(({ title, peer, rows: own }) => ({
    title,
    cells: [["", "Steppe", peer, "Ratio", "Interval", "Rounds", "Target", ...others], ...own.map(cellsOf)],
  }));
}

/** Like `ratioTables`, with another build of Steppe in place of the peer. */
export function baselineTables({ nodes, rows }) {
  const compared = rows.filter(({ baseline }) => baseline).map((row) => ({ ...row, peer: row.baseline }));
  return ratioTables({ nodes: nodes.slice(0, 1), rows: compared }).map(({ title, cells }) => {
    const [headings, ...figures] = withoutTargets(cells);
    return { title: `${title}, beside the baseline`, cells: [headings.with(2, "Baseline"), ...figures] };
  });
}

function markdownTable([headings, ...rows]) {
  const alignment = headings.map((_, column) => (column === 0 ? "---" : "---:"));
  return [headings, alignment, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

export function describeRun({ versions: { Steppe, ...peers } }, { commit, date, machine }) {
  const others = Object.entries(peers).map(([name, version]) => `${name} ${version}`);
  return `Steppe ${Steppe} (commit ${commit}) beside ${others.join(" and ")}, measured alternately in one run on ${date}. Three servers and the load generator share one machine: ${machine}. A ratio above 1 means that Steppe is better, and its interval has a confidence of 95%.`;
}

/** The project's targets are for the terminal: they tell a reader of the manual nothing about the product. */
function withoutTargets(cells) {
  const column = cells[0].indexOf("Target");
  return cells.map((row) => row.toSpliced(column, 1));
}

/** A run that has only some of the recorded rows replaces those, and each of them names that run. */
export function mergeRuns(recorded, { rows, ...run }) {
  const kept = (recorded?.rows ?? []).filter((old) => rows.every(({ id }) => id !== old.id));
  if (kept.length === 0 || recorded.nodes.join() !== run.nodes.join()) return { ...run, rows };
  const { commit, date, machine } = run;
  return { ...recorded, rows: [...kept, ...rows.map((row) => ({ ...row, run: { commit, date, machine } }))] };
}

export function pageSection(beside, measured) {
  const describe = ({ commit, date, machine }) =>
    `With figures from a run of commit ${commit} on ${date}${machine === measured.machine ? "" : `: ${machine}`}.\n\n`;
  const notes = tablesOf(beside.rows).map(({ rows }) => new Set(rows.flatMap(({ run }) => (run ? describe(run) : []))));
  const tables = ratioTables(beside).map(
    ({ title, cells }, at) => `### ${title}\n\n${[...notes[at]].join("")}${markdownTable(withoutTargets(cells))}`,
  );
  return [describeRun(beside, measured), ...tables].join("\n\n");
}

/** The headline rows, and every other row in which the other program is better beyond chance. */
export function readmeSection(beside, measured) {
  const cells = tablesOf(beside.rows).flatMap(({ peer, suffix = "", rows }) =>
    rows
      .filter((row) => HEADLINES.includes(row.id) || (medianInterval(ratiosOf(row))?.[1] ?? 0) < 1)
      .map((row) => {
        const [own, other] = figuresOf(row);
        const interval = formatInterval(row);
        if (!interval) throw new Error(`"${row.label}" has no interval: measure ${INTERVAL_ROUNDS_MIN} rounds or more`);
        const label = row.label + suffix + (row.run ? ` (commit ${row.run.commit})` : "");
        return [label, own, `${peer}: ${other}`, formatRatio(median(ratiosOf(row))), interval];
      }),
  );
  const table = markdownTable([["", "Steppe", "Beside it", "Ratio", "Interval"], ...cells]);
  return `${describeRun(beside, measured)}\n\n${table}\n\nEvery row whose whole interval is below 1 is shown. [Benchmarks](docs/internals/benchmarks.md) has the others, and the method.`;
}

/** Replaces what stands between the markers of a page. */
export function withSection(page, section) {
  const marked = /(?<=<!-- figures: written by npm run bench -->\n)[^]*?(?=<!-- end -->)/;
  if (!marked.test(page)) throw new Error("the page has no <!-- figures: written by npm run bench --> section");
  return page.replace(marked, () => `\n${section}\n\n`);
}
