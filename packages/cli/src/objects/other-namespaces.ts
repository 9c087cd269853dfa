// Tells a user who has forgotten -namespace where the object is. This applies to every command by the name of its first
// argument, so that no handler has to remember it.
import { errorMessage, StatusError, SteppeError } from "@steppe/shared";

import type { Connection } from "../connection.js";
import { errors } from "../errors.js";
import type { CommandOutline, Invocation } from "../invocation.js";
import { isCurrentNamespace, nameFilter, namespaceHint, namespacesOfJob } from "./resolve.js";

const EVERYWHERE = { namespace: "*" };

/** For each kind of object, the namespaces that have one of this name and that the token can list. */
const NAMESPACES_OF = {
  job: namespacesOfJob,
  variable: async (api, path) =>
    (await api.request("listVariables", { query: { ...EVERYWHERE, prefix: path } }))
      .filter(({ Path }) => Path === path)
      .map(({ Namespace }) => Namespace),
  volume: async (api, name) => {
    const [byId, byName] = await Promise.all([
      api.request("listVolumes", { query: { ...EVERYWHERE, type: "csi", prefix: name } }),
      api.request("listVolumes", { query: { ...EVERYWHERE, type: "csi", filter: nameFilter(name) } }),
    ]);
    return [...byId.filter(({ ID }) => ID === name), ...byName].map(({ Namespace }) => Namespace);
  },
  service: async (api, name) =>
    (await api.request("listServices", { query: EVERYWHERE }))
      .filter(({ Services }) => Services?.some(({ ServiceName }) => ServiceName === name))
      .map(({ Namespace }) => Namespace),
} satisfies Record<string, (api: Connection, name: string) => Promise<string[]>>;

type Noun = keyof typeof NAMESPACES_OF;

/** The hint if only other namespaces have the object. A failed request gives none. */
export async function otherNamespaceHint(api: Connection, noun: Noun, name: string): Promise<string | undefined> {
  const namespaces = await NAMESPACES_OF[noun](api, name).catch(() => []);
  const isElsewhere = namespaces.length > 0 && !namespaces.some((one) => isCurrentNamespace(api, one));
  return isElsewhere ? namespaceHint(noun, namespaces) : undefined;
}

function nounOf({ name, arguments: words = "" }: CommandOutline): Noun | undefined {
  if (name.startsWith("var ") && words.startsWith("PATH")) return "variable";
  return (["job", "volume", "service"] as const).find((noun) => words.toLowerCase().match(/\w+/)?.[0] === noun);
}

const isNotFound = (error: unknown): boolean =>
  error instanceof StatusError
    ? error.statusCode === 404 || error.message.includes("not found")
    : error instanceof SteppeError && error.code === "notFound";

/** The error of a failed command, with the hint if its first argument was not found and another namespace has it. */
export async function withNamespaceHint(command: CommandOutline, invocation: Invocation, error: unknown) {
  const [noun, name] = [nounOf(command), invocation.args[0]];
  if (noun === undefined || name === undefined || !isNotFound(error)) return error;
  const hint = await otherNamespaceHint(invocation.api, noun, name);
  return hint === undefined ? error : errors.invalid({ reason: `${errorMessage(error)}; ${hint}` }, error);
}

/** For a list that -job has left empty. */
export async function noteJobElsewhere(invocation: Invocation): Promise<void> {
  const job = invocation.flags.text("job");
  const hint = job === undefined ? undefined : await otherNamespaceHint(invocation.api, "job", job);
  if (hint !== undefined) invocation.noteAtEnd(`Note: ${hint}`);
}
