// What "Several regions" in the manual promises for one job with `max_parallel = 1`.
import type { Outcome } from "./possibilities.js";

export const MIN_HEALTHY_MS = 3000;
/** The `count` of each region's block. Its `meta` has the region's name. */
export const REGION_COUNTS: Readonly<Record<string, number>> = { us: 1, eu: 2, ap: 1 };

export interface RegionalRelease {
  readonly name: string;
  readonly regions: readonly string[];
  /** Its tasks crash in this region. */
  readonly bugIn?: string | undefined;
  /** It was read and written back, so each region keeps its count. */
  readonly keepsCounts?: boolean;
  outcome: Outcome;
  /** A crash or a second release has overlapped it, so its rollout may not finish. */
  isDisturbed?: boolean;
  /** It was sent to a region of an older release, which records no intention. */
  isUnrecorded?: boolean;
  readonly storedIn: Set<string>;
}

export interface RegionalCopy {
  readonly region: string;
  readonly release: string;
  readonly meta: string | undefined;
  readonly task: { readonly startedMs: number; readonly endedMs: number | undefined; readonly hasCrashed: boolean };
}

export type RegionalIntent =
  | { readonly kind: "run"; readonly release: RegionalRelease }
  | { readonly kind: "stop"; readonly regions: readonly string[]; readonly outcome: Outcome }
  | { readonly kind: "scale"; readonly region: string; readonly count: number; readonly outcome: Outcome };

/** A field is undefined where the manual leaves it to the order of events. */
interface Wanted {
  readonly release?: string | undefined;
  readonly count?: number | undefined;
}

export class RegionsModel {
  readonly retired = new Set<string>();
  readonly #releases = new Map<string, RegionalRelease>();
  readonly #copies: RegionalCopy[] = [];
  readonly #wanted = new Map<string, Wanted>();
  /** `REGION RELEASE`: an operator has scaled the release there while no earlier one ran. */
  readonly #forced = new Set<string>();
  #intents: RegionalIntent[] = [];

  constructor(
    private readonly job: { readonly type: string; readonly onFailure: string; readonly older: string | undefined },
    private readonly broken: (rule: string, text: string) => void,
  ) {}

  newRelease(fields: Pick<RegionalRelease, "regions" | "bugIn" | "keepsCounts" | "isDisturbed">): RegionalRelease {
    const name = `r${this.#releases.size}`;
    const release: RegionalRelease = { ...fields, name, outcome: "unknown", storedIn: new Set() };
    this.#releases.set(name, release);
    this.note({ kind: "run", release });
    return release;
  }

  note(intent: RegionalIntent): void {
    this.#intents.push(intent);
  }

  running(region: string): RegionalCopy[] {
    return this.#copies.filter((copy) => copy.region === region && copy.task.endedMs === undefined);
  }

  hasBug(release: string, region: string): boolean {
    return this.#releases.get(release)?.bugIn === region;
  }

  onStored(region: string, release: string): void {
    this.#releases.get(release)?.storedIn.add(region);
  }

  beforeScaling(region: string, release: string): void {
    if (this.running(region).length === 0) this.#forced.add(`${region} ${release}`);
  }

  onLaunch(copy: RegionalCopy): void {
    const { region, release: name, meta, task } = copy;
    this.#copies.push(copy);
    if (meta !== region)
      this.broken("each region has its own values", `${name} starts in ${region} with those of ${meta}`);
    const release = this.#releases.get(name);
    if (!release || this.job.type !== "service" || this.#forced.has(`${region} ${name}`)) return;
    for (const earlier of release.regions.slice(0, release.regions.indexOf(region))) {
      const tried = this.#copies.filter((one) => one.region === earlier && one.release === name).map((one) => one.task);
      const isProven = tried.some(({ startedMs, endedMs = task.startedMs }) => endedMs - startedMs >= MIN_HEALTHY_MS);
      const hasFailed = this.job.onFailure === "fail_local" && tried.some(({ hasCrashed }) => hasCrashed);
      if (!isProven && !hasFailed && !this.retired.has(earlier))
        this.broken("a region waits for those before it", `${name} starts in ${region}, and is unproven in ${earlier}`);
    }
  }

  /** Takes in the commands since the last call. No change may be under way. */
  settle(): void {
    const intents = this.#intents.filter((one) =>
      one.kind === "run" ? this.#hasEffect(one.release) : one.outcome !== "refused",
    );
    this.#intents = [];
    for (const [at, intent] of intents.entries()) {
      if (intent.kind === "run") this.#settleRelease(intent.release, intents.slice(at + 1));
      else if (intent.kind === "stop")
        for (const region of intent.regions) this.#wanted.set(region, intent.outcome === "unknown" ? {} : { count: 0 });
      else {
        const { release, count } = this.#wanted.get(intent.region) ?? {};
        const isKnown = release !== undefined && intent.outcome === "acknowledged";
        if (count !== 0) this.#wanted.set(intent.region, isKnown ? { release, count: intent.count } : {});
      }
    }
  }

  /** A crash during a rollout may fail it. */
  onCrash(): void {
    for (const intent of this.#intents) {
      if (intent.kind === "run") intent.release.isDisturbed = true;
      if (intent.kind === "scale") this.note({ kind: "stop", regions: [intent.region], outcome: "unknown" });
    }
  }

  /** How the regions differ from what users have asked for. */
  differences(): string[] {
    return [...this.#wanted].flatMap(([region, { release, count }]) => {
      const running = this.running(region).map((copy) => copy.release);
      const hasRelease = release === undefined || (running.length > 0 && running.every((one) => one === release));
      if (this.retired.has(region) || (hasRelease && running.length === (count ?? running.length))) return [];
      return `${region} runs [${running.join(", ")}], and not ${count ?? "some"} of ${release ?? "any release"}`;
    });
  }

  #hasEffect({ name, outcome, storedIn }: RegionalRelease): boolean {
    if (outcome === "refused" && storedIn.size > 0)
      this.broken("a refused job runs nowhere", `${name} is registered in ${[...storedIn].join(", ")}`);
    return outcome === "acknowledged" || storedIn.size > 0;
  }

  #settleRelease(release: RegionalRelease, later: readonly RegionalIntent[]): void {
    const { name, regions, storedIn } = release;
    const lacking = regions.filter((region) => !storedIn.has(region) && !this.retired.has(region));
    const isLostWithRegion = this.retired.size > 0 && [...storedIn].every((region) => this.retired.has(region));
    if (isLostWithRegion) return;
    const mayBePartial = later.some(({ kind }) => kind === "stop") || release.isUnrecorded;
    if (lacking.length > 0 && !mayBePartial)
      this.broken("a job is registered everywhere or nowhere", `${name} is missing in ${lacking.join(", ")}`);
    const isRolledOut = lacking.length + later.length === 0 && !release.isDisturbed && !release.bugIn;
    for (const region of regions) {
      const count = release.keepsCounts ? this.#wanted.get(region)?.count || undefined : REGION_COUNTS[region];
      this.#wanted.set(region, isRolledOut ? { release: name, count } : {});
    }
    // A region of an older release stops only if the request reaches it.
    for (const region of this.#wanted.keys())
      if (!regions.includes(region)) this.#wanted.set(region, this.job.older || mayBePartial ? {} : { count: 0 });
  }
}
