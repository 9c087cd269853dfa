// Steppe's figures beside Nomad's from the same run, as tables for the terminal, docs/benchmarks.md and the README.
import { formatFigure, median } from "./statistics.mjs";

/**
 * @typedef {{ id: string, label: string, unit: string, steppe: number[], nomad: number[] }} Row one value for each
 * round
 */

const ORDER = "read list.few list filter register watch failover start memory.empty memory".split(" ");
const HEADLINES = ["read", "list.many", "register.64", "failover", "memory.many"];

/** For each round, how many times better Steppe is: a higher rate, or a lower time or size. */
const ratiosOf = ({ unit, steppe, nomad }) =>
  steppe.map((value, round) => (unit === "/s" ? value / nomad[round] : nomad[round] / value));

const formatRatio = (ratio) => ratio.toFixed(ratio < 1 ? 2 : 1);

/** @param {Row[]} rows @returns {string[][]} the headings and the rows */
export function ratioCells(rows) {
  const position = ({ id }) => ORDER.findIndex((prefix) => id.startsWith(prefix));
  const cells = rows
    .toSorted((a, b) => position(a) - position(b))
    .map((row) => {
      const ratios = ratiosOf(row);
      const [low, high] = [Math.min(...ratios), Math.max(...ratios)].map(formatRatio);
      const figures = [row.steppe, row.nomad].map((values) => formatFigure(median(values), row.unit));
      const range = ratios.length === 1 ? "1 round" : `${low} to ${high} in ${ratios.length} rounds`;
      return [row.label, ...figures, formatRatio(median(ratios)), range];
    });
  return [["", "Steppe", "Nomad", "Ratio", "Range"], ...cells];
}

function markdownTable([headings, ...rows]) {
  const alignment = headings.map((_, column) => (column === 0 ? "---" : "---:"));
  return [headings, alignment, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}

const RATIO = "A ratio above 1 means that Steppe is better, below 1 that Nomad is.";

export function describeRun({ versions }, { commit, date, machine }) {
  return `Steppe ${versions.steppe} (commit ${commit}) and Nomad ${versions.nomad}, measured alternately in one run on ${date}. Three servers and the load generator share one machine: ${machine}. ${RATIO}`;
}

export function pageSection(beside, measured) {
  return `${describeRun(beside, measured)}\n\n${markdownTable(ratioCells(beside.rows))}`;
}

/** The headline rows, and every other row in which Nomad is better. */
export function readmeSection(beside, measured) {
  const rows = beside.rows.filter((row) => HEADLINES.includes(row.id) || median(ratiosOf(row)) < 1);
  const table = markdownTable(ratioCells(rows).map((cells) => cells.slice(0, -1)));
  return `${describeRun(beside, measured)}\n\n${table}\n\nEvery row in which Nomad is better is shown. [Benchmarks](docs/benchmarks.md) has the others, and the method.`;
}

/** Replaces what stands between the markers of a page. */
export function withSection(page, section) {
  const marked = /(?<=<!-- figures: written by npm run bench -->\n)[^]*?(?=<!-- end -->)/;
  if (!marked.test(page)) throw new Error("the page has no <!-- figures: written by npm run bench --> section");
  return page.replace(marked, () => `\n${section}\n\n`);
}
