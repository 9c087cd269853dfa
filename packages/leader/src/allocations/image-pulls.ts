// What a node has to pull before a task moves to it.
import { resolveTarget } from "@steppe/scheduler";
import { registryLoginOf } from "@steppe/server-context";
import { NS_PER_MS, parseDuration } from "@steppe/shared";
import {
  hasNodeFeature,
  type ImagePull,
  type Job,
  type Node,
  type NodeImage,
  resolveServiceName,
  runsContainers,
  type Task,
  TASK_PULL_FEATURE,
  type TaskGroup,
} from "@steppe/structs";

const VARIABLE = /\$\{([^}]*)\}/g;
export const ANY_VARIABLE = /\$\{/;
const PODMAN_ARCHIVE = /^(oci|docker)-archive:/;
/** A name without a digest, whose tag is `latest` or left out. */
const LATEST = /^([^@]*\/)?[^/:@]+(:latest)?$/;
/** A node responds after a few seconds, also while it pulls. */
export const CALL_TIMEOUT_MS = 15_000;
export const POLL_MS = 500;
/** Long enough for a restart of the node's agent. */
export const SILENCE_MS_MAX = 60_000;
const PULL_MS_MAX = 30 * 60_000;
/** The node's own timeout is to come first, because its error says more. */
const TIMEOUT_MARGIN_MS = 60_000;

/** The fields of a task's `config` that `requestFor` reads. */
export const IMAGE_FIELDS = [
  "image",
  "image_digests",
  "image_pull_timeout",
  "force_pull",
  "load",
  "auth",
  "auth_soft_fail",
  "socket",
  "os",
  "arch",
  "variant",
];

export type LoginSource = Parameters<typeof registryLoginOf>[0];
export type WantedImage = Omit<ImagePull, "Attempt">;

export interface TaskScope {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly task: Task;
}

/** Like `requestFor`, but undefined also for an image from an archive. */
export function imagePullOf(...parameters: Parameters<typeof requestFor>): WantedImage | undefined {
  const pull = requestFor(...parameters);
  return pull && !usesArchive({ Driver: pull.Driver ?? "", Config: { ...pull.Config, image: pull.Image } })
    ? pull
    : undefined;
}

/** The request for a pull like the task's own. Undefined if `resolve` leaves a variable in it that is `unknown`. */
export function requestFor(
  context: LoginSource,
  Namespace: string,
  task: Task,
  resolve: (text: string) => string = (text) => text,
  unknown = ANY_VARIABLE,
): WantedImage | undefined {
  const { Driver } = task;
  const { image, image_digests: digests = [], auth, auth_soft_fail: softFail, force_pull, load } = task.Config ?? {};
  if (!runsContainers(Driver) || typeof image !== "string") return undefined;
  const [block] = [auth].flat() as (Record<string, unknown> | null | undefined)[];
  const textOf = (value: unknown): string =>
    typeof value === "number" || typeof value === "boolean"
      ? String(value)
      : resolve(typeof value === "string" ? value : "");
  const { socket, os, arch, variant, image_pull_timeout: timeout } = task.Config ?? {};
  const ofArchive = load ? { load, force_pull } : {};
  const fields = Driver === "podman" ? { socket, os, arch, variant, tls_verify: block?.["tls_verify"] } : ofArchive;
  const settings = Object.entries({ ...fields, auth_soft_fail: softFail || undefined }).map(
    ([field, value]) => [field, textOf(value)] as const,
  );
  const texts = [image, block?.["username"], block?.["password"]].map(textOf);
  if ([...texts, ...settings.flat()].some((text) => unknown.test(text))) return undefined;
  const [name = "", Username = "", Password = ""] = texts;
  // A timeout that only the task knows is no reason to omit the pull.
  const duration = typeof timeout === "number" ? `${timeout}ns` : textOf(timeout);
  if (parseDuration(duration) !== undefined) settings.push(["image_pull_timeout", duration]);
  const Image = name.replace(/^(docker|https?):\/\//, "");
  const IsOwnLogin = Boolean(Username || Password);
  return {
    Image,
    Digests: digests as string[],
    Policy: force_pull === true ? "always" : "missing",
    Login: IsOwnLogin ? { Username, Password } : registryLoginOf(context, Namespace, Image),
    IsOwnLogin,
    Driver,
    Config: Object.fromEntries(settings.filter(([, text]) => text !== "")),
    Namespace,
    NamespaceIndex: context.state.get("namespaces", Namespace)?.CreateIndex ?? 0,
  };
}

export const usesArchive = ({ Driver, Config }: Pick<Task, "Driver" | "Config">): boolean =>
  Driver === "podman" ? PODMAN_ARCHIVE.test(String(Config?.["image"])) : Boolean(Config?.["load"]);

/** A node of 0.3.0 would fail at a login that the task goes on without, so it leaves that pull to the task. */
export const ignoresSoftFail = (node: Node | undefined, { Config }: WantedImage): boolean =>
  Config?.["auth_soft_fail"] === "true" && !hasNodeFeature(node, TASK_PULL_FEATURE);

/** A `docker` task pulls the tag `latest` at each start, and uses the node's image if that fails. */
export const isRefreshedAtStart = ({ Driver, Image, Digests, Policy }: WantedImage): boolean =>
  Driver === "docker" && Policy === "missing" && Digests.length === 0 && LATEST.test(Image);

/** How long the leader waits for a pull. */
export const pullLimitMs = ({ Config }: WantedImage): number =>
  Math.max(PULL_MS_MAX, (parseDuration(Config?.["image_pull_timeout"] ?? "") ?? 0) / NS_PER_MS + TIMEOUT_MARGIN_MS);

/**
 * Why the task could not start after a pull that has ended, if that is known. A node falls back on an image that was
 * built or loaded there, with a warning, which a task with `force_pull` does not.
 */
export const pullFailureOf = ({ Status, Error: reason = "", Image }: Partial<NodeImage>): string | undefined =>
  Status === "present" || Status === "unknown" ? Image?.Warning || undefined : reason;

/** Replaces the variables that the job and the node define. Those that exist only in a running task stay. */
export function resolveOn(node: Node, scope: TaskScope, text: string): string {
  const { Env, Templates } = scope.task;
  // A template's variables override those of the `env` block.
  const own = new Map(Templates?.some(({ Envvars }) => Envvars) ? [] : Object.entries(Env ?? {}));
  const withEnv = text.replace(VARIABLE, (written, name: string) => own.get(name) ?? written);
  return resolveServiceName(withEnv, scope).replace(VARIABLE, (written) => resolveTarget(written, node) ?? written);
}
