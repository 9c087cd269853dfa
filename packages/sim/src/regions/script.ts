import { must, seededRandom } from "@steppe/shared";

import { chance, pick } from "../product/steps/choices.js";

export const REGION_STEPS = [
  "run",
  "run with an old index",
  "run with a bug",
  "run without a region",
  "run twice at once",
  "write back",
  "change and write back",
  "scale",
  "crash",
  "stop",
  "stop -global",
  "stop -global -purge",
] as const;

export const REGION_FAULTS = ["none", "isolation", "partition", "lost responses", "leader change"] as const;

export interface RegionStep {
  readonly name: (typeof REGION_STEPS)[number];
  /** The region that gets the command. */
  readonly region: string;
  /** The region that has the bug, is left out, or gets the second command. */
  readonly other: string;
  readonly pauseMs: number;
}

/** A few steps under one fault. Then the fault ends, and the regions must match the model. */
export interface Round {
  readonly fault: (typeof REGION_FAULTS)[number];
  readonly victim: string;
  /** The fault begins after this many writes between regions have been sent or answered. */
  readonly afterMessages: number;
  readonly steps: readonly RegionStep[];
}

export interface RegionScript {
  readonly seed: number;
  readonly regions: readonly string[];
  /** The one region with three servers, if any. */
  readonly large: string | undefined;
  /** A region whose servers have the log version of 0.2.0. */
  readonly older: string | undefined;
  readonly type: "service" | "batch";
  readonly onFailure: "" | "fail_all" | "fail_local";
  readonly autoRevert: boolean;
  readonly rounds: readonly Round[];
  /** In the end a region is lost for good during a release, and is retired. */
  readonly loss: Pick<Round, "victim" | "afterMessages"> | undefined;
}

export function regionScriptOf(seed: number): RegionScript {
  const random = seededRandom(seed);
  const any = <const T>(items: readonly T[]): T => must(pick(random, items), "there is a choice");
  const regions = ["us", "eu", "ap"].slice(0, any([2, 3, 3]));
  const step = (name: RegionStep["name"]): RegionStep => ({
    name,
    region: any(regions),
    other: any(regions),
    pauseMs: any([0, 500, 2500, 6000]),
  });
  const moment = () => ({ victim: any(regions), afterMessages: any([0, 0, 1, 2, 3, 4, 5, 6, 8]) });
  const round = (): Round => ({
    fault: any(REGION_FAULTS),
    ...moment(),
    steps: [
      step(chance(random, 0.3) ? "run" : any(REGION_STEPS)),
      ...Array.from({ length: any([0, 1, 2]) }, () =>
        step(any(chance(random, 0.5) ? REGION_STEPS : (["scale", "crash", "stop"] as const))),
      ),
    ],
  });
  return {
    seed,
    regions,
    large: chance(random, 0.25) ? any(regions) : undefined,
    older: chance(random, 0.15) ? any(regions) : undefined,
    type: chance(random, 0.2) ? "batch" : "service",
    onFailure: any(["", "", "fail_all", "fail_local"]),
    autoRevert: chance(random, 0.5),
    rounds: [round(), round(), round()],
    loss: chance(random, 0.2) ? moment() : undefined,
  };
}
