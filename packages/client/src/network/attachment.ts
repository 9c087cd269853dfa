/** One plugin's part of a network configuration. Other fields are passed to the plugin unchanged. */
export interface PluginConfig {
  readonly type: string;
  /** The runtime values that the plugin wants to receive, such as `portMappings`. */
  readonly capabilities?: Readonly<Record<string, boolean>>;
  readonly [field: string]: unknown;
}

/** A network configuration: a chain of plugins that run in order (cni.dev/docs/spec, section 1). */
export interface NetworkList {
  readonly cniVersion: string;
  readonly name: string;
  readonly disableCheck?: boolean;
  readonly plugins: readonly PluginConfig[];
}

export const CLUSTER_LIST_NAME = "steppe-cluster";

export interface PortMapping {
  readonly hostPort: number;
  readonly containerPort: number;
  readonly protocol: "tcp" | "udp";
  /** Maps the port only on this address of the host. By default it is mapped on all. */
  readonly hostIP?: string;
}

/** One interface in one namespace. It is plain data, because DEL must get exactly the same parameters as ADD. */
export interface Attachment {
  readonly list: NetworkList;
  readonly containerId: string;
  /** The namespace's file. */
  readonly namespace: string;
  readonly interfaceName: string;
  /** `KEY=value;KEY=value`. */
  readonly args: string;
  readonly portMappings: readonly PortMapping[];
}

/** The result of ADD. It is passed back to the plugins unchanged. */
export interface AttachmentResult {
  readonly interfaces?: readonly { readonly name: string; readonly sandbox?: string }[];
  /** `address` is in CIDR notation. */
  readonly ips?: readonly { readonly address: string; readonly interface?: number }[];
  /** Replaces `ips` in CNI versions before 0.3.0. */
  readonly ip4?: { readonly ip?: string };
  readonly ip6?: { readonly ip?: string };
  readonly dns?: {
    readonly nameservers?: readonly string[];
    readonly search?: readonly string[];
    readonly options?: readonly string[];
  };
}

/** The record of an allocation's network. It has a status once the setup is complete. */
export interface RecordedNetwork {
  readonly attachment: Attachment | null;
  readonly result: AttachmentResult | null;
  readonly status: object | null;
}

/** The addresses inside the namespace, without prefix lengths. */
export function addressesOf({ ips = [], ip4, ip6 }: AttachmentResult): string[] {
  const networks = [...ips.map(({ address }) => address), ip4?.ip, ip6?.ip];
  return networks.flatMap((network) => network?.split("/")[0] || []);
}
