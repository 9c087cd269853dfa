/** What `cluster init` or `cluster join` has chosen for a machine. */
export interface MachinePlan {
  readonly name: string;
  readonly region: string;
  readonly datacenter: string;
  readonly dataDir: string;
  readonly address: string;
  /** The network card that has the address. Behind NAT none has. */
  readonly networkInterface: string | undefined;
  readonly nodePool: string;
  /** The gossip addresses of the other servers for a server, and their HTTP addresses for a node. */
  readonly servers: readonly string[];
  /** Undefined for a machine that is only a node. */
  readonly server:
    | {
        readonly isFirst: boolean;
        readonly gossipKey: string;
        readonly certificateTtl: string;
        readonly dnsName?: string | undefined;
      }
    | undefined;
}

/** A server before the cluster has told it its values. */
export const JOINING_SERVER = { isFirst: false, gossipKey: "", certificateTtl: "24h" };

const quoted = (text: string): string => JSON.stringify(text);
const listed = (texts: readonly string[]): string => `[${texts.map(quoted).join(", ")}]`;

/** The machine's configuration file. */
export function configurationText(plan: MachinePlan): string {
  const { name, region, datacenter, dataDir, address, networkInterface, nodePool, servers, server } = plan;
  const client = [
    "enabled = true",
    server === undefined && `servers = ${listed(servers)}`,
    nodePool !== "" && `node_pool = ${quoted(nodePool)}`,
    networkInterface !== undefined && `network_interface = ${quoted(networkInterface)} # for the ports of tasks`,
    "bind_dynamic_ports = true # they stay closed on other addresses",
  ];
  const tls = [
    "managed = true",
    server !== undefined && `certificate_ttl = ${quoted(server.certificateTtl)}`,
    !!server?.dnsName && `dns_name = ${quoted(server.dnsName)}`,
  ];
  const lines = (all: readonly (string | false)[]): string => all.filter((line) => line !== false).join("\n  ");
  const everyAddress = address.includes(":") ? "::" : "0.0.0.0";
  return `# Written by \`steppe cluster ${server?.isFirst === true ? "init" : "join"}\`. You can edit it, or override it with another file in this directory.
# After a change: systemctl restart steppe. Tasks keep running.

name       = ${quoted(name)}
region     = ${quoted(region)}
datacenter = ${quoted(datacenter)}
data_dir   = ${quoted(dataDir)}
bind_addr  = ${quoted(everyAddress)}

advertise {
  http = ${quoted(address)}
  rpc  = ${quoted(address)}
  serf = ${quoted(address)}
}

acl {
  enabled        = true
  deny_anonymous = true
}

tls {
  ${lines(tls)}
}

client {
  ${lines(client)}
}
${server === undefined ? "" : serverText(server, servers, everyAddress)}`;
}

function serverText(
  { isFirst, gossipKey }: NonNullable<MachinePlan["server"]>,
  servers: readonly string[],
  everyAddress: string,
): string {
  return `
server {
  enabled = true
  encrypt = ${quoted(gossipKey)}
  ${isFirst ? "bootstrap_expect = 1" : `retry_join = ${listed(servers)}`}

  snapshots {
    interval = "1h"
    retain   = 24
  }
}

consul_api {
  enabled = true
  address = ${quoted(everyAddress)}

  dns {
    address = "127.0.0.1"
  }
}
`;
}
