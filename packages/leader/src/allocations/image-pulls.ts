// What a node has to pull before a task moves to it.
import { resolveTarget } from "@steppe/scheduler";
import { registryLoginOf } from "@steppe/server-context";
import { type ImagePull, type Job, type Node, resolveServiceName, type Task, type TaskGroup } from "@steppe/structs";

export const IMAGE_PULL_PATH = "/v1/client/image-pull";
const VARIABLE = /\$\{([^}]*)\}/g;

export type LoginSource = Parameters<typeof registryLoginOf>[0];

/** The node agents pull ahead only with this driver. */
export const usesDocker = ({ Driver }: Task): boolean => Driver === "docker";

/**
 * The request for a pull like the one that the task makes. Undefined if only the task can get its image: it comes from
 * an archive, it needs a value that `resolve` does not know, or the pull may go on after its login has failed.
 */
export function imagePullOf(
  context: LoginSource,
  Namespace: string,
  task: Task,
  resolve: (text: string) => string = (text) => text,
): Omit<ImagePull, "Attempt"> | undefined {
  const { image, image_digests: digests = [], auth, auth_soft_fail: softFail, force_pull, load } = task.Config ?? {};
  if (!usesDocker(task) || typeof image !== "string" || load || softFail) return undefined;
  const [block] = [auth].flat() as ({ username?: string; password?: string } | null | undefined)[];
  const texts = [image, block?.username ?? "", block?.password ?? ""].map((text) => resolve(String(text)));
  if (texts.some((text) => text.includes("${"))) return undefined;
  const [name = "", Username = "", Password = ""] = texts;
  const Image = name.replace(/^(docker|https?):\/\//, "");
  return {
    Image,
    Digests: digests as string[],
    Policy: force_pull === true ? "always" : "missing",
    Login: Username || Password ? { Username, Password } : registryLoginOf(context, Namespace, Image),
    Namespace,
    NamespaceIndex: context.state.get("namespaces", Namespace)?.CreateIndex ?? 0,
  };
}

/** Replaces the variables that the job and the node define. Those that exist only in a running task stay. */
export function resolveOn(node: Node, scope: { job: Job; group: TaskGroup; task: Task }, text: string): string {
  const { Env, Templates } = scope.task;
  // A template's variables override those of the `env` block.
  const own = new Map(Templates?.some(({ Envvars }) => Envvars) ? [] : Object.entries(Env ?? {}));
  const withEnv = text.replace(VARIABLE, (written, name: string) => own.get(name) ?? written);
  return resolveServiceName(withEnv, scope).replace(VARIABLE, (written) => resolveTarget(written, node) ?? written);
}
