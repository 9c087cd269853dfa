import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { until } from "../until.js";

/**
 * The code blocks of the manual, as the tests type them.
 *
 * - An `sh` block is typed, and must succeed. The `text` block after it lists lines that it must print.
 * - A block in another language whose first line is `# NAME.EXT` is saved under that name.
 * - A comment above a block says how to type it: `on MACHINE...`, `wait` (repeat it until it prints those lines),
 *   `keeps running` (it needs a terminal of its own), `needs Docker` (in the tutorial), or `not run: REASON`.
 */
export interface Block {
  readonly page: string;
  readonly heading: string;
  readonly language: string;
  readonly lines: string;
  readonly on: readonly string[];
  readonly marks: readonly string[];
  output: string;
}

export const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

/** Which test types which pages. */
export const PAGES = {
  /** test/cluster/manual/manual-examples.test.ts and tutorial.test.ts, against a cluster in the test's process. */
  inProcess: [
    "docs/getting-started/tutorial.md",
    "docs/running-jobs/using-the-api.md",
    "docs/running-jobs/task-environment.md",
    "docs/running-jobs/job-variables.md",
    "docs/running-jobs/deployments.md",
    "docs/running-jobs/batch-jobs.md",
    "docs/running-jobs/jobs.md",
    "docs/running-jobs/pending-jobs.md",
    "docs/operating/nodes.md",
    "docs/operating/monitoring.md",
    "docs/operating/policies.md",
    "docs/moving-in/consul-api.md",
    "docs/running-jobs/intentions.md",
    "docs/moving-in/migrate-from-nomad-and-consul.md",
  ],
  /** test/release/manual/laptop.test.ts, on the default ports of a private network. */
  laptop: ["README.md", "docs/running-jobs/service-discovery.md", "docs/running-jobs/work-queues.md"],
  /** test/release/manual/manual.test.ts, on machines with systemd. */
  machines: [
    "docs/getting-started/install.md",
    "docs/operating/cluster.md",
    "docs/operating/security.md",
    "docs/operating/backup.md",
    "docs/operating/upgrading.md",
    "docs/operating/on-call.md",
  ],
  /** test/release/machines/joining.test.ts, with the printed token in place of `TOKEN`. */
  joining: ["docs/getting-started/first-cluster.md", "docs/getting-started/connect.md", "docs/operating/machines.md"],
  /** test/release/manual/guides.test.ts, on one cluster that the first page prepares. `on` defaults to the desk. */
  guides: [
    "docs/guides/prepare-the-cluster.md",
    "docs/guides/postgresql.md",
    "docs/guides/database-migration.md",
    "docs/guides/deploy-from-ci.md",
    "docs/guides/traefik.md",
    "docs/guides/metrics-and-logs.md",
  ],
  /** test/system/compose/first-site.test.ts, on server-1 of a new cluster, with its own certificate authority. */
  compose: ["docs/guides/compose-to-https.md"],
  /** test/release/compose/daily-guide.test.ts, on such a cluster. */
  daily: ["docs/guides/compose-daily.md"],
  /** test/release/compose/data-guide.test.ts, on such a cluster. */
  data: ["docs/guides/compose-data.md"],
  /** test/release/images/own-application.test.ts, on the desk of such a cluster. */
  images: ["docs/guides/dockerfile-to-https.md"],
  /** test/release/machines/wireguard.test.ts, on machines without a private network. */
  wireguard: ["docs/guides/wireguard.md"],
  /** test/release/backup/drill.test.ts, on server-1 of such a cluster, with a bucket on the desk. */
  backups: ["docs/operating/volume-backups.md"],
  /** test/release/regions/two-regions.test.ts, where node-1 is the region eu. */
  regions: ["docs/operating/regions.md"],
};

const HEADING_OR_BLOCK = /^#+ (.+)$|^(?: *<!-- ([^\n]+) -->\n\n)?( *)```(\w*)\n([^]*?)^ *```$/gm;

/** All blocks of a page, whose path is relative to the repository. */
export function blocksOf(page: string): Block[] {
  const blocks: Block[] = [];
  let heading = "";
  for (const match of readFileSync(join(ROOT, page), "utf8").matchAll(HEADING_OR_BLOCK)) {
    const [, title, comment = "", indent = "", language = "", body = ""] = match;
    const lines = body.replaceAll(new RegExp(`^${indent}`, "gm"), "");
    const command = blocks.at(-1);
    if (title !== undefined) heading = title;
    else if (language === "text" && command?.language === "sh") command.output = lines;
    else {
      const marks = comment.startsWith("not run: ") ? ["not run"] : comment.split(", ");
      const on = marks.find((mark) => mark.startsWith("on "))?.split(" ") ?? [];
      blocks.push({ page, heading, language, lines, on: on.slice(1), marks, output: "" });
    }
  }
  return blocks;
}

/** The blocks that a reader types or saves, as shell scripts. */
export function stepsOf(page: string): Block[] {
  return blocksOf(page).flatMap((block) => {
    if (block.language === "sh") return block.marks.includes("not run") ? [] : [block];
    const file = /^# ([\w.-]+\.\w+)\n/.exec(block.lines)?.[1];
    return file === undefined ? [] : [{ ...block, lines: `cat > ${file} <<'END_OF_FILE'\n${block.lines}END_OF_FILE` }];
  });
}

/** Every page below `docs/`, as a path from the repository's root. */
export function manualPages(): string[] {
  const entries = readdirSync(join(ROOT, "docs"), { recursive: true, encoding: "utf8" });
  return entries
    .filter((entry) => entry.endsWith(".md"))
    .map((entry) => `docs/${entry}`)
    .sort();
}

function pathOf(page: string): string {
  const [path, ...others] = manualPages().filter((candidate) => candidate.endsWith(`/${page}`));
  if (path === undefined || others.length > 0) throw new Error(`${page} must name exactly one page of the manual`);
  return path;
}

/** The steps below one heading of a page, which is named like `backup.md` or `operating/backup.md`. */
export function sectionOf(page: string, heading: string): Block[] {
  const blocks = stepsOf(pathOf(page)).filter((block) => block.heading === heading);
  if (blocks.length === 0) throw new Error(`${page} has nothing to type below ${heading}`);
  return blocks;
}

/** Replaces what differs from run to run: commits, times, IDs, ports, indexes, and which of several servers leads. */
function generalize(line: string): string {
  return line
    .replaceAll(/(?<=\d\.\d+)\+[0-9a-f]{8}(\.dirty)?/g, "")
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)|\S+ ago\b/g, "TIME")
    .replaceAll(/\b[0-9a-f]{8}(-[0-9a-f-]{27})?\b|\d{5,}|\b47\d\d\b/g, "#")
    .replace(/^(X-Nomad-(?:Index|Lastcontact): )\d+/, "$1#")
    .replaceAll(/\b(global-|server-|10\.0\.0\.)[123]\b/g, "$1N")
    .replaceAll(/\s+/g, " ")
    .trim();
}

/** The lines of `expected` that were not printed. Each printed line counts once, and `...` stands for any text. */
export function missingLines(expected: string, printed: string): string[] {
  const lines = printed.split("\n").map(generalize);
  return expected.split("\n").filter((line) => {
    const parts = generalize(line).split("...");
    const pattern = new RegExp(`^${parts.map((part) => part.replaceAll(/[^\w ]/g, "\\$&")).join(".*")}$`);
    const found = lines.findIndex((candidate) => pattern.test(candidate));
    if (found >= 0) lines.splice(found, 1);
    return line !== "" && found < 0;
  });
}

/** Types one block with `type`, which throws if the shell fails. Resolves with what it printed. */
export async function typeBlock(block: Block, type: (lines: string) => Promise<string>): Promise<string> {
  let printed = "";
  let problem = "";
  const attempt = async (): Promise<boolean> => {
    try {
      printed = await type(block.lines);
      const missing = missingLines(block.output, printed);
      problem = missing.length === 0 ? "" : `${block.lines}did not print\n${missing.join("\n")}\nbut\n${printed}`;
    } catch (error) {
      problem = String(error);
    }
    return problem === "";
  };
  const repeats = block.marks.includes("wait") || block.marks.includes("keeps running");
  // A timeout is reported below, with the last problem.
  await (repeats ? until(attempt, block.lines).catch(() => undefined) : attempt());
  if (problem !== "") throw new Error(`${block.page}, "${block.heading}": ${problem}`);
  return printed;
}
