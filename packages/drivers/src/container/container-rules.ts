import { DEFAULT_CAPABILITIES } from "../config/capabilities.js";
import { isTrue, listOf, type Setting, textOf } from "../config/driver-settings.js";

/** What this node lets containers do, from the `plugin` block of their driver. */
export interface ContainerRules {
  readonly privileged: boolean;
  /** Jobs may mount host paths and volumes. The allocation's own directories are always allowed. */
  readonly volumes: boolean;
  /** The capabilities that containers may have, including the default ones, or "all". */
  readonly capabilities: readonly string[];
  /** The allowed runtimes. `DEFAULT_RUNTIMES` if not set. */
  readonly runtimes?: readonly string[];
  /** The runtime of tasks that have a GPU, if it is not the default. */
  readonly nvidiaRuntime?: string | undefined;
  /** The namespaces that may be shared with the host or other containers, by the keys of `MODES`. None by default. */
  readonly modes?: Readonly<Record<string, readonly string[]>>;
  /** The maximum number of processes in a container. 0 means unlimited. Undefined if the operator has set none. */
  readonly pidsLimit?: number | undefined;
  /** A container may have more swap than memory. */
  readonly unlimitedSwap?: boolean;
  /** The SELinux label for the allocation's directories. Empty for none. */
  readonly selinuxLabel?: string;
  readonly logging?: { readonly type: string; readonly config: Readonly<Record<string, string>> };
  /** Glob patterns that select the extra labels, such as `job_name`, to put on containers. */
  readonly labels?: readonly string[];
  /** Name servers for containers whose job names none. */
  readonly dnsServers?: readonly string[];
}

export function containerRules(setting: Setting): ContainerRules {
  const modes = ["pid", "ipc", "userns", "uts", "network"].map((mode) => [
    mode,
    listOf(setting(`allowed_modes.${mode}`)) ?? [],
  ]);
  const runtimes = listOf(setting("allow_runtimes"));
  const hasLogging = [setting("logging.type"), setting("logging.config")].some((value) => value !== undefined);
  return {
    privileged: isTrue(setting("allow_privileged") ?? setting("privileged.enabled")),
    volumes: isTrue(setting("volumes.enabled")),
    capabilities: listOf(setting("allow_caps") ?? setting("caps.allowlist")) ?? DEFAULT_CAPABILITIES,
    ...(runtimes && { runtimes }),
    nvidiaRuntime: textOf(setting("nvidia_runtime")) || undefined,
    modes: Object.fromEntries(modes) as Record<string, string[]>,
    pidsLimit: setting("pids_limit") === undefined ? undefined : Number(setting("pids_limit")),
    selinuxLabel: textOf(setting("volumes.selinuxlabel")),
    ...(hasLogging && {
      logging: {
        type: textOf(setting("logging.type")),
        config: stringMapOf(setting("logging.config")),
      },
    }),
    labels: listOf(setting("extra_labels")) ?? [],
  };
}

/** Reads a block of strings, which HCL's JSON form represents as a list of objects. */
function stringMapOf(value: unknown): Record<string, string> {
  const entries = [value].flat().flatMap((block) => Object.entries(block ?? {}));
  return Object.fromEntries(entries.map(([name, text]) => [name, String(text)]));
}
