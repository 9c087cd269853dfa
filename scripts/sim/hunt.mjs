// The entry of a bundle: looks for a sown bug with the transcripts first, then with the simulator, and prints what found it as
// one line of JSON. Bundled, with the bug in it, by mutants.mjs.
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { runSeeds } from "@steppe/sim";
import { Interaction } from "../../packages/raft-ts/test/transcripts/interaction.ts";
import { MembershipScript } from "../../packages/raft-ts/test/transcripts/membership-script.ts";
import { QuorumScript } from "../../packages/raft-ts/test/transcripts/quorum-script.ts";
import { comparable, parseScript } from "../../packages/raft-ts/test/transcripts/script.ts";
import { processorMs } from "./processor-time.mjs";

const KNOWN_MS = 3000;
const [own, etcd] = process.argv.slice(2);
const budgetMs = Number(process.argv[4]);
const directed = JSON.parse(process.argv[5]);
const suites = [
  { directory: own, prefix: "", runner: Interaction },
  { directory: etcd, prefix: "etcd ", runner: Interaction },
  { directory: join(etcd, "confchange"), prefix: "etcd confchange/", runner: MembershipScript },
  { directory: join(etcd, "quorum"), prefix: "etcd quorum/", runner: QuorumScript },
];
const began = processorMs();

function transcript() {
  for (const { directory, prefix, runner: Runner } of suites) {
    if (!existsSync(directory)) continue;
    for (const file of readdirSync(directory).sort()) {
      if (file.endsWith(".txt") && !passes(join(directory, file), new Runner())) return `transcript ${prefix}${file}`;
    }
  }
  return undefined;
}

function passes(path, runner) {
  try {
    return parseScript(readFileSync(path, "utf8")).every(
      (testCase) => comparable(runner.run(testCase)) === comparable(testCase.expected),
    );
  } catch {
    return false;
  }
}

async function simulator(budgetMs) {
  // Whatever seeds come: they are the same for every mutation.
  const seeds = Array.from({ length: 10_000 }, (_, i) => i + 1);
  for (const seed of seeds) {
    // Every other one as it comes: what is directed at one thing may leave away another that it takes.
    for await (const { result } of runSeeds([seed], seed % 2 === 1 ? directed : {})) {
      if (result.violation !== undefined) return { seed, rule: result.violation.rule };
    }
    if (processorMs() - began > budgetMs) return undefined;
  }
  return undefined;
}

process.on("unhandledRejection", (error) => {
  report({ simulation: `a promise rejected that nobody waits for: ${String(error)}` });
});

function report(found) {
  process.stdout.write(`${JSON.stringify({ ...found, seconds: (processorMs() - began) / 1000 })}\n`);
  process.exit(0);
}

const byTranscript = transcript();
// What a transcript has found the simulator may miss: it is not given long.
const bySimulator = await simulator(byTranscript === undefined ? budgetMs : Math.min(budgetMs, KNOWN_MS));
report({
  transcript: byTranscript,
  simulation: bySimulator && `seed ${bySimulator.seed}: ${bySimulator.rule}`,
});
