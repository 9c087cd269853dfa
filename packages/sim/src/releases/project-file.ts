// A team's Compose file, the changes that they make to it, and the bugs that they release.
import { loadProject, type ProjectJob, type Target, translateProject, type Translation } from "@steppe/compose";
import { must, NS_PER_SECOND } from "@steppe/shared";

export const PROJECT = "shop";
export const DOMAIN = "shop.example.com";
export const SCHEDULE = `${PROJECT}-report-schedule`;

export const ROLES = ["db", "migrate", "web", "worker", "added"] as const;
export type Role = (typeof ROLES)[number];
export const BUGS = ["crash", "unhealthy", "no-image", "no-room"] as const;
/** `late-crash` comes a moment after the copy has become healthy. */
export type Bug = (typeof BUGS)[number] | "late-crash";

export interface Service {
  readonly name: string;
  readonly role: Role;
  /** The image's tag. No change lowers it. */
  readonly version: number;
  readonly setting?: number;
  readonly volume?: string;
  readonly hasDomain?: boolean;
  readonly bug?: Bug;
  readonly failureAction?: "pause";
  /** A migration that has `restart: "no"`, and that no service waits for. */
  readonly isUnawaited?: boolean;
}

export interface ProjectFile {
  readonly services: readonly Service[];
  /** The image's tag of the service `report`, which has `x-schedule`. */
  readonly schedule?: number | undefined;
  /** The password of the first database, which all other services get in a URL. */
  readonly password?: string | undefined;
  /** A migration or a launch that takes this long, in place of two seconds. It is no part of the job's revision. */
  readonly slowWork?: { readonly name: string; readonly seconds: number };
  /** The services that the command names, with `-no-deps`. */
  readonly only?: readonly string[];
  /** Whether the command gets a `-node` that has an older copy of the volumes. */
  readonly hasOldNode?: boolean;
}

export const FIRST_FILE: ProjectFile = {
  services: [
    { name: "db", role: "db", version: 1, volume: "data" },
    { name: "migrate", role: "migrate", version: 1 },
    { name: "web", role: "web", version: 1, hasDomain: true },
    { name: "worker", role: "worker", version: 1 },
  ],
};

/** `number` is that of the release. */
type Change = (file: ProjectFile, number: number) => ProjectFile;

const edit =
  (roles: readonly Role[], change: (service: Service, number: number) => Partial<Service>): Change =>
  ({ services }, number) => ({
    services: services.map((each) => (roles.includes(each.role) ? { ...each, ...change(each, number) } : each)),
  });
const upgrade = (...roles: Role[]): Change => edit(roles, ({ version }) => ({ version: version + 1 }));
const rename = (role: Role): Change => edit([role], ({ name }, number) => ({ name: `${name}${number}` }));
const both =
  (first: Change, second: Change): Change =>
  (file, number) =>
    second(first(file, number), number);
const add =
  (service: Omit<Service, "name" | "version">): Change =>
  ({ services }, number) => ({ services: [...services, { ...service, name: `added${number}`, version: 1 }] });

const application = upgrade("migrate", "web", "worker");

export const CHANGES = {
  nothing: (file) => file,
  "web's setting": edit(["web"], (_, setting) => ({ setting })),
  "added service's setting": edit(["added"], (_, setting) => ({ setting })),
  application,
  database: upgrade("db"),
  "database and web": upgrade("db", "web"),
  "database and application": both(upgrade("db"), application),
  "added service": both(add({ role: "added" }), application),
  "removed service": ({ services }) => ({ services: services.filter(({ role }) => role !== "worker") }),
  "renamed web": rename("web"),
  "renamed worker": rename("worker"),
  "renamed database": both(rename("db"), application),
  "moved domain": both(
    edit(ROLES, () => ({ hasDomain: false })),
    add({ role: "added", hasDomain: true }),
  ),
  "worker with uploads": both(
    edit(["worker"], () => ({ volume: "uploads" })),
    application,
  ),
  "second database": (file, number) => add({ role: "db", volume: `data${number}` })(file, number),
  "second database on the volume": add({ role: "db", volume: "data" }),
  "old node": (file) => ({ ...file, hasOldNode: true }),
} satisfies Record<string, Change>;
export type ChangeName = keyof typeof CHANGES;

/** By the manual, these need `-allow`. */
export const REFUSED_CHANGES: readonly ChangeName[] = ["second database on the volume", "old node"];

/** The last service of that role gets the bug. */
export function withBug(file: ProjectFile, role: Role, bug: Bug): ProjectFile {
  const victim = file.services.findLast((each) => each.role === role);
  return { ...file, services: file.services.map((each) => (each === victim ? { ...each, bug } : each)) };
}

/** What `CHECK` and `monitor` allow. A service without a check would get 90 seconds. */
const START_SECONDS = 6;
const CHECK = { test: ["CMD", "check"], interval: "1s", timeout: "1s", retries: 1, start_period: "4s" };

function composeService(service: Service, all: readonly Service[]): object {
  const { role, version, setting, volume, hasDomain, bug, failureAction } = service;
  const update = { monitor: "1s", failure_action: failureAction };
  const db = must(
    all.find((each) => each.role === "db"),
    "every file has a database",
  ).name;
  const isAwaited = all.some((each) => each.role === "migrate" && !each.isUnawaited);
  const awaited =
    role === "migrate" || !isAwaited
      ? { [db]: { condition: "service_healthy" } }
      : { migrate: { condition: "service_completed_successfully" } };
  return {
    image: role === "db" ? `postgres:15.${version}` : `app:${version}`,
    ...(role !== "db" && role !== "added" && { depends_on: awaited }),
    ...(role !== "migrate" && role !== "worker" && { healthcheck: CHECK }),
    ...(role !== "migrate" && { deploy: { replicas: role === "web" ? 2 : 1, update_config: update } }),
    ...(service.isUnawaited && { restart: "no" }),
    ...(volume && { volumes: [`${volume}:${role === "db" ? "/var/lib/postgresql/data" : "/uploads"}`] }),
    ...(hasDomain && { "x-https": `${DOMAIN}:8000` }),
    mem_limit: bug === "no-room" ? "100g" : "64m",
    // A changed label is a changed task, and a new revision of a migration.
    labels: { state: JSON.stringify([bug ?? "", setting ?? 0]) },
  };
}

/**
 * The real translation, with tasks that simulated nodes can run. The servers wait `pullSeconds` for an image, in place
 * of five minutes.
 */
export function translateFile(file: ProjectFile, target: Target, pullSeconds: number): Translation {
  const { services, schedule, password } = file;
  const environmentOf = ({ role, volume }: Pick<Service, "role" | "volume">): object | undefined => {
    if (password === undefined || (role === "db" && volume !== "data")) return undefined;
    return { environment: role === "db" ? { POSTGRES_PASSWORD: password } : { DATABASE_URL: `//app:${password}@db` } };
  };
  const serviceOf = (each: Service): object => ({ ...composeService(each, services), ...environmentOf(each) });
  // Only a forced launch runs it.
  const report = schedule && {
    image: `app:${schedule}`,
    mem_limit: "64m",
    "x-schedule": "0 0 29 2 *",
    ...environmentOf({ role: "migrate" }),
  };
  const content = JSON.stringify({
    name: PROJECT,
    services: { ...Object.fromEntries(services.map((each) => [each.name, serviceOf(each)])), report },
    volumes: Object.fromEntries(services.flatMap(({ volume }) => (volume ? [[volume, {}]] : []))),
  });
  const loaded = loadProject({ content, file: "compose.yaml", directory: "/", environment: {} });
  // With a known image, the web service gets two canaries.
  const known = { digests: [], Volumes: [], Program: "", Healthcheck: null };
  const webs = services.filter(({ role }) => role === "web");
  const images = new Map(webs.map(({ name, version }) => [name, { ...known, name: `app:${version}` }]));
  const translation = translateProject(loaded, "/", { ...target, images });
  must(translation.problems.length === 0 || undefined, JSON.stringify(translation.problems));
  for (const { job } of [translation.main ?? [], translation.oneShots].flat())
    for (const group of job.TaskGroups)
      simulate(
        group,
        must(
          services.find(({ name }) => name === group.Name),
          "a group is a service",
        ),
        pullSeconds,
      );
  for (const group of translation.schedules.flatMap(({ job }) => job.TaskGroups))
    simulate(group, { name: "report", role: "migrate", version: schedule ?? 0 }, pullSeconds);
  for (const group of [...translation.oneShots, ...translation.schedules].flatMap(({ job }) => job.TaskGroups))
    if (group.Name === file.slowWork?.name)
      for (const task of group.Tasks ?? []) task.Env = { ...task.Env, RUN_MS: String(file.slowWork.seconds * 1000) };
  return translation;
}

function simulate(group: ProjectJob["job"]["TaskGroups"][number], service: Service, pullSeconds: number): void {
  const { role, version, setting = 0, volume = "", bug = "" } = service;
  if (group.Update) {
    group.Update.HealthyDeadline = (pullSeconds + START_SECONDS) * NS_PER_SECOND;
    group.Update.ProgressDeadline = group.Update.HealthyDeadline + 5 * NS_PER_SECOND;
  }
  // Simulated tasks have no sockets.
  for (const each of group.Services ?? []) each.Checks &&= each.Checks.filter(({ Type }) => Type === "script");
  // Without a check, a task can only fail by crashing.
  const BUG = bug === "unhealthy" && !group.Services?.[0]?.Checks?.length ? "crash" : bug;
  const times = { WARM_UP_MS: "1500", STOP_MS: "300", ...(role === "migrate" && { RUN_MS: "2000" }) };
  for (const task of group.Tasks ?? []) {
    task.Driver = "raw_exec";
    task.Config = { command: "application", image: task.Config?.["image"], labels: task.Config?.["labels"] };
    task.Env = { ROLE: role, RELEASE: String(version), SETTING: String(setting), VOLUME: volume, BUG, ...times };
    // Simulated tasks read no variables, so the promises look the values up by this path.
    if (task.Secrets?.[0]?.Path) task.Env["VALUES"] = task.Secrets[0].Path;
    delete task.Secrets;
  }
}
