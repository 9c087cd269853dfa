/** What this node lets containers do, from the agent's `plugin "docker"` block. */
export interface DockerRules {
  readonly privileged: boolean;
  /** Paths of the node may be mounted; those of the allocation always may. */
  readonly volumes: boolean;
  /** Capabilities that jobs may add; those that a container has by itself included. "all" for any. */
  readonly capabilities: readonly string[];
  /** `DEFAULT_RUNTIMES` unless the operator says otherwise. */
  readonly runtimes?: readonly string[];
  /** What may be shared with the node, or with other containers, by the fields of `MODES`; nothing by default. */
  readonly modes?: Readonly<Record<string, readonly string[]>>;
  /** Most processes of a container; 0 for any number. */
  readonly pidsLimit?: number;
  /** How SELinux is to label the allocation's directories; empty for not at all. */
  readonly selinuxLabel?: string;
  readonly logging?: { readonly type: string; readonly config: Readonly<Record<string, string>> };
  /** Patterns of the names of labels that tell whose a container is. */
  readonly labels?: readonly string[];
}
