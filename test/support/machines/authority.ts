import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { notYet, until } from "../until.js";
import type { Machine } from "./machine.js";
import type { ProductionCluster } from "./production-cluster.js";

/** On the desk: the roots of all certificates that the authority has issued. */
export const ROOTS = "/root/roots.pem";
/** On the desk: the certificate of the authority's own API. */
const API_CERTIFICATE = "/root/pebble.pem";
const API_KEY = "/root/pebble.key";

/** Returns a key, and a certificate for a name such as `IP:192.0.2.1`. */
export async function selfSigned(name: string): Promise<string[]> {
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -keyout -";
  const { stdout } = await promisify(execFile)("openssl", [...request.split(" "), `-addext=subjectAltName=${name}`]);
  return stdout.split(/(?=-----BEGIN)/);
}

/** Let's Encrypt's test server `pebble` on the desk, with a DNS server that resolves domains to the servers. */
export class Authority {
  readonly #cluster: ProductionCluster;
  readonly #address: string;

  private constructor(cluster: ProductionCluster) {
    this.#cluster = cluster;
    this.#address = cluster.addresses(cluster.desk).public;
  }

  /** The desk must have pebble's programs. */
  static async start(cluster: ProductionCluster, domain: string, lifetimeSeconds: number): Promise<Authority> {
    const authority = new Authority(cluster);
    const [key, certificate] = await selfSigned(`IP:${authority.#address}`);
    await cluster.desk.write(API_KEY, key);
    await cluster.desk.write(API_CERTIFICATE, certificate);
    const onlyDns = "-defaultIPv4 '' -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 ''";
    await cluster.desk.type(`systemd-run pebble-challtestsrv ${onlyDns}`);
    await authority.addDomain(domain);
    await authority.restart(lifetimeSeconds);
    return authority;
  }

  async addDomain(domain: string): Promise<void> {
    const cluster = this.#cluster;
    const record = { host: domain, addresses: cluster.servers.map((server) => cluster.addresses(server).public) };
    const addRecord = `curl -fsS -d '${JSON.stringify(record)}' http://127.0.0.1:8055/add-a && echo added`;
    await until(() => cluster.desk.type(addRecord).catch(notYet), "the authority's DNS server");
  }

  /** Pebble keeps nothing on disk, so it returns with a new root, and without accounts. */
  async restart(lifetimeSeconds: number): Promise<void> {
    const { desk } = this.#cluster;
    const pebble = {
      listenAddress: `${this.#address}:14000`,
      managementListenAddress: `${this.#address}:15000`,
      certificate: API_CERTIFICATE,
      privateKey: API_KEY,
      httpPort: 80,
      tlsPort: 443,
      certificateValidityPeriod: lifetimeSeconds,
    };
    await desk.write("/root/pebble.json", JSON.stringify({ pebble }));
    await desk.type(`! systemctl is-active --quiet pebble || systemctl stop pebble
      systemd-run --unit=pebble --collect --setenv=PEBBLE_VA_NOSLEEP=1 \\
        pebble -config /root/pebble.json -dnsserver 127.0.0.1:8053`);
    const getRoot = `curl -fsS --cacert ${API_CERTIFICATE} https://${this.#address}:15000/roots/0`;
    const root = await until(() => desk.type(getRoot).catch(notYet), "the authority's root");
    await desk.type(`cat >>${ROOTS}`, root);
  }

  /** Returns the flags that make `steppe setup ingress` on the machine use this authority. */
  async flagsOn(machine: Machine): Promise<string> {
    if (machine !== this.#cluster.desk) await this.#cluster.desk.copyTo(machine, API_CERTIFICATE, API_CERTIFICATE);
    return `-acme-directory https://${this.#address}:14000/dir -acme-ca-file ${API_CERTIFICATE}`;
  }
}
