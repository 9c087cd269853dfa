// The figures as a table for the terminal, and in the files of the manual.
import { readFileSync, writeFileSync } from "node:fs";
import { cpus, totalmem } from "node:os";
import { join } from "node:path";
import { execFileSync } from "node:child_process";

import { FIGURES } from "./figures.mjs";
import { hasWrk } from "./load.mjs";
import {
  baselineTables,
  describeRun,
  mergeRuns,
  pageSection,
  ratioTables,
  readmeSection,
  withSection,
} from "./ratios.mjs";
import { formatFigure } from "./statistics.mjs";

/** The figure against its anchor: a share of the bare rate, or how many times the bare time or size. */
export function ratio(figure, result) {
  if (result.anchor === undefined || !(result.anchor > 0)) return "-";
  const share = result.value / result.anchor;
  return figure.lower ? `${share.toFixed(1)}x` : `${Math.round(share * 100)}%`;
}

/** Whether the figure meets its target: "yes", "no", or "" where there is none. */
export function verdict(figure, result) {
  if (figure.target === undefined) return "";
  return (figure.lower ? result.value <= figure.target : result.value >= figure.target) ? "yes" : "no";
}

/** The lines of the table; no wider than 80 columns. */
export function terminalTable(results) {
  const row = (...cells) =>
    cells.map((cell, i) => (i === 0 ? cell.padEnd(42) : cell.padStart([0, 10, 10, 7][i]))).join("");
  const lines = [];
  for (const [section, rows] of bySection(results)) {
    lines.push("", section, row("", "steppe", "target", "bare"));
    for (const { figure, result } of rows) {
      const mark = verdict(figure, result) === "no" ? "!" : " ";
      const target = formatFigure(figure.target, figure.unit);
      lines.push(
        row(`${mark} ${figure.label}`, formatFigure(result.value, figure.unit), target, ratio(figure, result)),
      );
    }
  }
  return [...lines, "", "! short of the target. bare: share, or multiple, of what the bare machine gave."];
}

/** The comparison with Nomad and Consul, for the terminal. */
export function terminalRatios(root, beside) {
  const tables = [...ratioTables(beside), ...baselineTables(beside)].flatMap(({ title, cells }) => {
    const widths = cells[0].map((_, column) => Math.max(...cells.map((row) => row[column].length)));
    const pad = (cell, column) => (column === 0 ? cell.padEnd(widths[0]) : cell.padStart(widths[column]));
    return ["", title, ...cells.map((row) => row.map(pad).join("  "))];
  });
  return [describeRun(beside, circumstances(root, beside.nodes[0])), ...tables];
}

/** Writes what this run has measured, and returns the names of the files. */
export function writeReport(root, { results, beside }) {
  const measured = circumstances(root);
  const written = [];
  const rewrite = (file, change) => {
    writeFileSync(join(root, file), change(readFileSync(join(root, file), "utf8")));
    if (!written.includes(file)) written.push(file);
  };
  if (results.size > 0) {
    const rows = Object.fromEntries([...results].map(([id, result]) => [id, { ...result, ...measured }]));
    rewrite("docs/internals/benchmarks.json", (text) => JSON.stringify({ ...JSON.parse(text), ...rows }, null, 2));
  }
  if (beside.rows.length > 0) {
    const run = circumstances(root, beside.nodes[0]);
    const rounded = (_, value) => (typeof value === "number" ? Number(value.toPrecision(4)) : value);
    const rows = beside.rows.map((row) => ({ ...row, baseline: undefined }));
    const recorded = JSON.parse(readFileSync(join(root, "docs/internals/benchmarks.json"), "utf8")).beside;
    const stored = mergeRuns(recorded, JSON.parse(JSON.stringify({ ...run, ...beside, rows }, rounded)));
    rewrite("docs/internals/benchmarks.json", (text) =>
      JSON.stringify({ ...JSON.parse(text), beside: stored }, null, 2),
    );
    rewrite("docs/internals/benchmarks.md", (text) => withSection(text, pageSection(stored, stored)));
    rewrite("README.md", (text) => withSection(text, readmeSection(stored, stored)));
  }
  const prettier = join(root, "node_modules/prettier/bin/prettier.cjs");
  if (written.length > 0) execFileSync(process.execPath, [prettier, "--write", ...written], { cwd: root });
  return written;
}

function circumstances(root, node = process.versions.node) {
  return { date: new Date().toISOString().slice(0, 10), commit: commit(root), machine: machine(node) };
}

function* bySection(results) {
  const sections = new Map();
  for (const [id, figure] of Object.entries(FIGURES)) {
    const result = results.get(id);
    if (result === undefined) continue;
    if (!sections.has(figure.section)) sections.set(figure.section, []);
    sections.get(figure.section).push({ figure, result });
  }
  yield* sections;
}

function commit(root) {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], { cwd: root, encoding: "utf8" }).trim();
  } catch {
    return "unknown";
  }
}

function machine(node) {
  const processors = `${cpus().length} cores of ${cpus()[0]?.model.trim() ?? "an unknown processor"}`;
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`;
  const client = hasWrk ? "wrk" : "a Node client";
  return `${processors}, ${memory}, ${process.platform}, Node ${node}, reads by ${client}`;
}
