/** What this node lets containers do, from the agent's `plugin "docker"` block. */
export interface DockerRules {
  readonly privileged: boolean;
  /** Jobs may mount host paths and volumes. The allocation's own directories are always allowed. */
  readonly volumes: boolean;
  /** The capabilities that containers may have, including the default ones, or "all". */
  readonly capabilities: readonly string[];
  /** The allowed runtimes. `DEFAULT_RUNTIMES` if not set. */
  readonly runtimes?: readonly string[];
  /** The namespaces that may be shared with the host or other containers, by the keys of `MODES`. None by default. */
  readonly modes?: Readonly<Record<string, readonly string[]>>;
  /** The maximum number of processes in a container. 0 means unlimited. */
  readonly pidsLimit?: number;
  /** The SELinux label for the allocation's directories. Empty for none. */
  readonly selinuxLabel?: string;
  readonly logging?: { readonly type: string; readonly config: Readonly<Record<string, string>> };
  /** Glob patterns that select the extra labels, such as `job_name`, to put on containers. */
  readonly labels?: readonly string[];
}
