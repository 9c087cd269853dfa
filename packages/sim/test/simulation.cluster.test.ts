import { describe, expect, test } from "@jest/globals";

import { faultNames, optionsOf, runSeeds, shrink, simulate, standardOptions } from "../src/index.js";
import { IS_SOAK, SEARCH_SECONDS, SEED } from "../../../test/support/search.js";

async function runAll(seeds: readonly number[]): Promise<Record<string, number>> {
  const total: Record<string, number> = { runs: 0 };
  for await (const { seed, result } of runSeeds(seeds, { seconds: 10 })) {
    if (result.violation !== undefined) {
      const again = `npm run sim -- --seed ${seed} --replay --options seconds=10`;
      throw new Error(`${result.violation.message}\n${result.trace.join("\n")}\n\nAgain: ${again}`);
    }
    total["runs"]!++;
    for (const [name, count] of Object.entries(result.counts)) total[name] = (total[name] ?? 0) + count;
  }
  return total;
}

describe("a simulated cluster in trouble keeps its promises", () => {
  test("with seeds that found something once, and their neighbours", async () => {
    const total = await runAll([1, 4, 5, 17, 18, 2, 3, 6, 7, 8, 9, 10]);
    // A run in which nothing happens proves nothing.
    expect(total["acknowledged"]).toBeGreaterThan(total["runs"]! * 20);
    expect(total["reads"]).toBeGreaterThan(total["runs"]! * 20);
    expect(total["elections"]).toBeGreaterThan(total["runs"]!);
  });

  if (IS_SOAK)
    test(
      "with fresh seeds",
      async () => {
        const endMs = performance.now() + SEARCH_SECONDS * 1000;
        for (let seed = SEED; performance.now() < endMs; seed++) expect((await runAll([seed]))["runs"]).toBe(1);
      },
      SEARCH_SECONDS * 1000 + 1_200_000,
    );
});

describe("the simulator itself", () => {
  test("gives the same run again, step by step", async () => {
    const traceOf = async (): Promise<string[]> => {
      const lines: string[] = [];
      const { steps, counts } = await simulate(18, optionsOf(18, { seconds: 4 }), (line) => lines.push(line));
      return [...lines, JSON.stringify({ steps, counts })];
    };
    const first = await traceOf();
    expect(first.length).toBeGreaterThan(20);
    expect(await traceOf()).toEqual(first);
  });

  test("kills no server after the faults have ended", async () => {
    // This seed stalls a disk just before the end, and plans to kill the leader just after it.
    const seed = 924836261;
    const { violation, trace } = await simulate(seed, optionsOf(seed, { seconds: 10 }));
    expect(trace.join("\n")).toMatch(/the disk stalls.*\n.*the faults end/);
    expect(trace.join("\n")).not.toMatch(/the faults end.*is killed/s);
    expect(violation).toBeUndefined();
  });

  test("without faults elects once and refuses nothing", async () => {
    const calm = Object.fromEntries(faultNames.map((name) => [name, 0]));
    const { violation, counts } = await simulate(1, { ...standardOptions, ...calm, seconds: 5 });
    expect(violation).toBeUndefined();
    expect(counts).toMatchObject({ elections: 1, unknown: 0 });
  });

  test("makes a failure simpler, and it stays the same failure", async () => {
    // Three of three servers whose machines are off cannot recover in the time that is given: no bug, but a failure to work on.
    const options = { ...optionsOf(3), seconds: 6, writeMs: 40_000 };
    const first = await simulate(3, options);
    expect(first.violation?.rule).toBe("liveness");
    const { options: simpler, result } = await shrink(3, options, first, (runs) => runs < 12);
    expect(result.violation?.rule).toBe("liveness");
    const faults = (of: typeof options): number => faultNames.filter((name) => of[name] > 0).length;
    expect(faults(simpler)).toBeLessThan(faults(options));
    expect((await simulate(3, simpler)).violation?.message).toBe(result.violation?.message);
  });
});
