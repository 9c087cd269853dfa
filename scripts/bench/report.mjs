// The figures as a table for the terminal, and as docs/benchmarks.md.
import { readFileSync, writeFileSync } from "node:fs";
import { cpus } from "node:os";
import { join } from "node:path";
import { execFileSync } from "node:child_process";

import { FIGURES, PAGE } from "./figures.mjs";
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
    cells.map((cell, i) => (i === 0 ? cell.padEnd(42) : cell.padStart([0, 10, 10, 10, 7][i]))).join("");
  const lines = [];
  for (const [section, rows] of bySection(results)) {
    lines.push("", section, row("", "steppe", "target", "nomad", "bare"));
    for (const { figure, result } of rows) {
      const mark = verdict(figure, result) === "no" ? "!" : " ";
      const target = formatFigure(figure.target, figure.unit);
      lines.push(
        row(
          `${mark} ${figure.label}`,
          formatFigure(result.value, figure.unit),
          target,
          formatFigure(figure.nomad, figure.unit),
          ratio(figure, result),
        ),
      );
    }
  }
  return [...lines, "", "! short of the target. bare: share, or multiple, of what the bare machine gave."];
}

/** Keeps all figures in docs/benchmarks.json, and writes docs/benchmarks.md where this run has all that the page shows. */
export function writeReport(root, results) {
  const store = join(root, "docs/benchmarks.json");
  const measured = { date: new Date().toISOString().slice(0, 10), commit: commit(root), machine: machine() };
  const all = { ...readStore(store) };
  for (const [id, result] of results) all[id] = { ...result, ...measured };
  writeFileSync(store, `${JSON.stringify(all, null, 2)}\n`);
  const written = [store];
  const missing = Object.keys(PAGE).filter((id) => !results.has(id));
  if (missing.length === 0) {
    written.push(join(root, "docs/benchmarks.md"));
    writeFileSync(written[1], markdown(results, measured));
  }
  execFileSync(process.execPath, [join(root, "node_modules/prettier/bin/prettier.cjs"), "--write", ...written]);
  return missing;
}

function markdown(results, { date, commit, machine }) {
  const rows = Object.entries(PAGE).map(([id, words]) => {
    const [figure, result] = [FIGURES[id], results.get(id)];
    const shown = (value) => (value === undefined ? "" : formatFigure(value, figure.unit));
    return `| ${[words, `**${shown(result.value)}**`, shown(figure.nomad), shown(result.anchor)].join(" | ")} |`;
  });
  return `# Benchmarks

One run of commit ${commit} on ${date}. Three servers and the load generator share one machine: ${machine}.

| | Steppe | Nomad | bare machine |
|---|---:|---:|---:|
${rows.join("\n")}

- Servers run with default settings. A registration is answered when a majority has synced it to disk.
- Nomad was measured in a separate run, on another machine with two cores. Such machines differ in speed by a factor of three, so only larger differences count.
- The bare machine is a plain \`node:http\` server with the same answer, or synced appends to LevelDB, in the same run. Compare shares of it across machines, not the figures themselves.

To repeat this on an idle machine, run \`npm run bench -- --page --write\`. It takes about ten minutes and writes this page. \`npm run bench -- --help\` lists other measurements; all results are in
[benchmarks.json](benchmarks.json).
`;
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

function readStore(file) {
  try {
    return JSON.parse(readFileSync(file, "utf8"));
  } catch {
    return {}; // the first run
  }
}

function commit(root) {
  try {
    return execFileSync("git", ["rev-parse", "--short", "HEAD"], { cwd: root, encoding: "utf8" }).trim();
  } catch {
    return "unknown";
  }
}

function machine() {
  return `${cpus().length} x ${cpus()[0]?.model.trim() ?? "CPU"}, Node ${process.versions.node}, ${process.platform}`;
}
