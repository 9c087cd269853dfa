// What the manual promises of every release. It is checked on what the machines run, and on the file.
import { instancesOf } from "@steppe/leader";
import { jobKey, versionsOf } from "@steppe/state";

import type { Application } from "../product/nodes/application.js";
import { DOMAIN, PROJECT, type ProjectFile, SCHEDULE, type Service } from "./project-file.js";
import type { Site } from "./site.js";

const isLongRunning = ({ role }: Service): boolean => role !== "migrate";
const isSound = (each: Application): boolean => each.isServing && !each.env["BUG"];
const servesUntilCrash = (each: Application): boolean => each.isServing && each.env["BUG"] === "late-crash";

/** The requests return to the old copies when the servers have learnt of a crash. */
const CRASH_REPORT_MS = 1000;

export class ReleasePromises {
  /** The last file that the command has accepted. */
  #file: ProjectFile = { services: [] };
  /** The services of that file that the job has had. */
  #registered = new Set<string>();
  /** The services that have served, under any file. */
  readonly #haveServed = new Set<string>();
  /** By volume: the highest version that has started on it, and on which node. */
  readonly #volumes = new Map<string, { version: number; node: string }>();
  #hasDomainBeenServed = false;
  /** Set while the loss of a machine may have taken the domain's copies. */
  isMachineAway = false;
  /** Set while nodes may find no leader to report a crash to. */
  isLeaderAway = false;
  isRollingBack = false;
  /** The team has asked for a purge, which deletes the releases. */
  isPurged = false;
  /** Checks that hold only during one step of a script. */
  onEachLaunch: ((application: Application) => void) | undefined;
  onEachSignal: ((application: Application) => void) | undefined;
  /** The schedule's last launch. */
  launch: Application | undefined;
  /** The versions of the web service whose new copies fail their checks. */
  readonly #brokenWeb = new Set<string | undefined>();
  /** By allocation: the last start of a copy that crashes just after it is healthy. */
  readonly #crashingLate = new Map<string, Application>();
  /** The versions that were whole releases, and healthy. */
  readonly #healthyReleases = new Set<number>();
  readonly #awaitedLaunches = new Map<string, (application: Application) => void>();

  constructor(private readonly siteOf: () => Site) {}

  accept(file: ProjectFile): void {
    this.#file = file;
    this.#registered = new Set(file.services.map(({ name }) => name).filter((name) => this.#registered.has(name)));
  }

  breakWeb(isAtOnce: boolean): void {
    for (const each of this.siteOf().processes.filter(({ env }) => env["ROLE"] === "web")) {
      this.#brokenWeb.add(each.env["RELEASE"]);
      each.isSick = isAtOnce;
    }
    if (isAtOnce) this.#hasDomainBeenServed = false;
  }

  /** Calls back at the service's next start. */
  onceLaunched(service: string, callback: (application: Application) => void): void {
    this.#awaitedLaunches.set(service, callback);
  }

  onLaunch(application: Application): void {
    const { story, processes } = this.siteOf();
    const { group, nodeName, env } = application;
    const { RELEASE: release = "", VOLUME: volume = "", BUG: bug = "" } = env;
    if (bug === "no-image") throw Object.assign(new Error("Failed to pull `app`"), { recoverable: true });
    story.tell(`    ${group} starts on ${nodeName} (version ${release}${bug && `, ${bug}`})`);
    if (env["ROLE"] === "web" && this.#brokenWeb.has(release)) application.isSick = true;
    if (bug === "late-crash") this.#crashingLate.set(application.allocationId, application);
    if (group === "report") this.launch = application;
    const twin = env["ROLE"] === "migrate" ? processes.find((other) => other.group === group) : undefined;
    if (twin) story.broken("a migration or a launch never runs twice at once", `${group} runs on ${twin.nodeName} too`);
    this.onEachLaunch?.(application);
    this.#awaitedLaunches.get(group)?.(application);
    this.#awaitedLaunches.delete(group);
    if (this.isRollingBack && (group === "migrate" || env["ROLE"] === "db"))
      story.broken("a rollback leaves migrations and databases alone", `${group} starts`);
    if (volume === "") return;
    const writer = processes.find((other) => other.env["VOLUME"] === volume);
    if (writer) story.broken("a database's directory has one writer", `${group} and ${writer.group} have ${volume}`);
    const last = this.#volumes.get(volume) ?? { version: 0, node: nodeName };
    if (Number(release) < last.version)
      story.broken(
        "a service with storage never returns to an older image",
        `${group} starts version ${release} on ${volume}, which version ${last.version} has had`,
      );
    if (nodeName !== last.node)
      story.broken(
        "a service with storage never returns to older data",
        `${group} starts on ${nodeName}, but has last written ${volume} on ${last.node}`,
      );
    this.#volumes.set(volume, { version: Number(release), node: nodeName });
  }

  onTerminate(application: Application): void {
    this.onEachSignal?.(application);
  }

  onCommit(): void {
    this.#checkServices();
    if (!this.isPurged) this.#checkKeptReleases();
  }

  #checkKeptReleases(): void {
    const { view, story } = this.siteOf();
    const versions = versionsOf(view, jobKey("default", PROJECT));
    for (const { Version, Stable, ComposeRelease: release } of versions)
      if (Stable && release && !release.IsPartial) this.#healthyReleases.add(Version);
      else this.#healthyReleases.delete(Version);
    for (const number of [...this.#healthyReleases].sort((a, b) => a - b).slice(-2))
      if (!versions.some(({ Version }) => Version === number))
        story.broken("the last two healthy releases are kept", `version ${number} is deleted`);
  }

  /** A renamed service that has never served may give way to its old name again. */
  #checkServices(): void {
    const { view, story } = this.siteOf();
    const groups = view.get("jobs", jobKey("default", PROJECT))?.TaskGroups ?? [];
    const isNamed = (name: string): boolean => this.#file.services.some((each) => each.name === name);
    for (const { name, role, hasDomain } of this.#file.services) {
      if (groups.some(({ Name }) => Name === name)) this.#registered.add(name);
      else if (this.#registered.delete(name)) {
        const hasOldName = groups.some(
          ({ Name, Tasks }) => !isNamed(Name) && (hasDomain === true || Tasks[0]?.Env?.["ROLE"] === role),
        );
        if (this.#haveServed.has(name) || !hasOldName)
          story.broken("a service that the file names is never removed", `the job has lost ${name}`);
      }
    }
    // A service that a rollback has removed is new when a later release adds it again.
    for (const name of this.#haveServed) if (!groups.some(({ Name }) => Name === name)) this.#haveServed.delete(name);
  }

  onTick(): void {
    const { story, processes, world } = this.siteOf();
    for (const each of processes)
      if (isSound(each) && world.nowMs - each.startedMs > 5000) this.#haveServed.add(each.group);
    const isServed = this.isDomainServed;
    if (this.#hasDomainBeenServed && !isServed && !this.isMachineAway)
      story.broken("a domain that could be served is served", `no copy serves ${DOMAIN} any more`);
    this.#hasDomainBeenServed = isServed;
  }

  /** Launches the schedule, and resolves with the version that a machine has run. Undefined if there is none. */
  async launchSchedule(): Promise<number | undefined> {
    const site = this.siteOf();
    this.launch = undefined;
    if (!site.view.get("jobs", jobKey("default", SCHEDULE))) return undefined;
    const hasRun = (): boolean => this.launch !== undefined && site.processes.every(({ group }) => group !== "report");
    // A request fails while its server is down.
    for (let attempt = 0; attempt < 10 && !hasRun(); attempt++) {
      await site.request("PUT", `/v1/job/${SCHEDULE}/periodic/force`).catch(() => undefined);
      await site.until(hasRun, 10_000);
    }
    return Number((this.launch as Application | undefined)?.env["RELEASE"]);
  }

  get isDomainServed(): boolean {
    const { view, processes, world } = this.siteOf();
    const routed = instancesOf(view, DOMAIN, "default").map(({ AllocID }) => AllocID);
    if (processes.some((each) => routed.includes(each.allocationId) && (isSound(each) || servesUntilCrash(each))))
      return true;
    const hasJustCrashed = (id: string): boolean => {
      const copy = this.#crashingLate.get(id);
      return copy !== undefined && (this.isLeaderAway || world.nowMs - (copy.endedMs ?? -Infinity) <= CRASH_REPORT_MS);
    };
    return routed.some(hasJustCrashed) && processes.some((each) => isSound(each) && each.env["ROLE"] === "web");
  }

  /** The file's services that serve now. */
  serving(): string[] {
    const groups = this.siteOf().processes.flatMap((each) => (isSound(each) ? each.group : []));
    return this.#file.services.flatMap((each) => (isLongRunning(each) && groups.includes(each.name) ? each.name : []));
  }

  /** How the machines differ from the file. */
  differences(): string[] {
    const { processes } = this.siteOf();
    const wanted = this.#file.services.filter(isLongRunning);
    const fits = (each: Application, { name, version, setting = 0 }: Service): boolean =>
      each.group === name &&
      each.env["RELEASE"] === String(version) &&
      each.env["SETTING"] === String(setting) &&
      isSound(each);
    const lacking = wanted.filter(
      (service) => processes.filter((each) => fits(each, service)).length !== (service.role === "web" ? 2 : 1),
    );
    const others = processes.filter((each) => !wanted.some((service) => fits(each, service)));
    return [
      ...lacking.map(({ name, version }) => `${name} lacks copies of version ${version}`),
      ...others.map(({ group, env }) => `version ${env["RELEASE"]} of ${group} runs`),
      ...(this.isDomainServed ? [] : [`${DOMAIN} is not served`]),
    ];
  }
}
