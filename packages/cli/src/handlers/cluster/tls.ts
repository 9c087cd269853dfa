import { X509Certificate } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";

import { errorMessage } from "@steppe/shared";

import { createAuthority, type IssuedCertificate, issueCertificate } from "../../certificates.js";
import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";

const SERVER_WARNING = `==> WARNING: Server Certificates grants authority to become a
    server and access all state in the cluster including root keys
    and all ACL tokens. Do not distribute them to production hosts
    that are not server nodes. Store them as securely as CA keys.`;

/** `tls ca create`: DOMAIN-agent-ca.pem and DOMAIN-agent-ca-key.pem. */
export async function createCertificateAuthority({ flags, out }: Invocation): Promise<number> {
  const domain = flags.text("domain") ?? "nomad";
  const paths = { certificate: `${domain}-agent-ca.pem`, key: `${domain}-agent-ca-key.pem` };
  const constrained = flags.switch("name-constraint");
  const further = flags.list("additional-domain");
  refuseToOverwrite(Object.values(paths));
  const authority = await createAuthority({
    days: positiveDays(flags.number("days") ?? 1825),
    permittedDomains: constrained ? [domain, "localhost", ...further] : [],
    subject: {
      CN: flags.text("common-name") ?? "Steppe Agent CA",
      C: flags.text("country") ?? "US",
      ST: flags.text("province") ?? "CA",
      L: flags.text("locality") ?? "San Francisco",
      "2.5.4.9": flags.text("street-address") ?? "",
      "2.5.4.17": flags.text("postal-code") ?? "",
      O: flags.text("organization") ?? "Steppe",
      OU: flags.text("organizational-unit") ?? "",
    },
  });
  save(paths, authority);
  out.line(`==> CA Certificate saved to: ${paths.certificate}`);
  out.line(`==> CA Certificate key saved to: ${paths.key}`);
  return 0;
}

/** `tls cert create`: REGION-KIND-DOMAIN.pem and REGION-KIND-DOMAIN-key.pem. */
export async function createCertificate(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const kinds = (["server", "client", "cli"] as const).filter((kind) => flags.switch(kind));
  const [kind] = kinds;
  if (kind === undefined || kinds.length > 1) throw errors.invalid({ reason: "use one of -server, -client and -cli" });
  const domain = flags.text("domain") ?? "nomad";
  const region = flags.text("region") ?? "global";
  const stem = `${region}-${kind}-${domain}`;
  const paths = { certificate: `${stem}.pem`, key: `${stem}-key.pem` };
  const authority = readAuthority(invocation, domain);
  refuseToOverwrite(Object.values(paths));
  const issued = await issue(invocation, authority, kind, region, domain);
  if (kind === "server") out.line(SERVER_WARNING);
  out.line(`==> Using CA file ${authority.paths.ca} and CA key ${authority.paths.key}`);
  save(paths, issued);
  const title = { server: "Server", client: "Client", cli: "CLI" }[kind];
  out.line(`==> ${title} Certificate saved to: ${paths.certificate}`);
  out.line(`==> ${title} Certificate key saved to: ${paths.key}`);
  return 0;
}

/** Issues a certificate for a new node. Returns the files to install there, by name. */
export async function nodeCertificate(
  invocation: Invocation,
  region: string,
): Promise<Readonly<Record<"ca.pem" | "agent.pem" | "agent-key.pem", string>>> {
  const domain = invocation.flags.text("domain") ?? "nomad";
  const authority = readAuthority(invocation, domain);
  const { certificate, key } = await issue(invocation, authority, "client", region, domain);
  return { "ca.pem": authority.certificate, "agent.pem": certificate, "agent-key.pem": key };
}

interface Authority extends IssuedCertificate {
  readonly paths: { readonly ca: string; readonly key: string };
}

/** Reads the certificate authority from the files that the flags name, by default in the current directory. */
function readAuthority(invocation: Invocation, domain: string): Authority {
  const { flags } = invocation;
  const ca = flags.text("ca") ?? `${domain}-agent-ca.pem`;
  const key = flags.text("key") ?? `${domain}-agent-ca-key.pem`;
  return { certificate: invocation.readFile(ca), key: invocation.readFile(key), paths: { ca, key } };
}

async function issue(
  { flags }: Invocation,
  authority: Authority,
  kind: "server" | "client" | "cli",
  region: string,
  domain: string,
): Promise<IssuedCertificate> {
  const name = `${kind}.${region}.${domain}`;
  const { ca, key } = authority.paths;
  return await issueCertificate(authority, {
    subject: { CN: name },
    days: positiveDays(flags.number("days") ?? 365),
    dnsNames: [name, "localhost", ...flags.list("additional-dnsname")],
    ipAddresses: [...(kind === "cli" ? [] : ["127.0.0.1"]), ...flags.list("additional-ipaddress")],
    usages: kind === "cli" ? ["client"] : ["server", "client"],
  }).catch((error: unknown) => {
    throw errors.invalid({ reason: `${ca} and ${key} cannot sign: ${errorMessage(error)}` }, error);
  });
}

export function describeCertificate(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  const text = invocation.readFile(path);
  let certificate: X509Certificate;
  try {
    certificate = new X509Certificate(text);
  } catch (error) {
    throw errors.file({ path, reason: `it is not a PEM certificate (${errorMessage(error)})` }, error);
  }
  const rows = {
    Subject: certificate.subject.replaceAll("\n", ", "),
    Issuer: certificate.issuer.replaceAll("\n", ", "),
    "Serial Number": certificate.serialNumber,
    Authority: String(certificate.ca),
    Names: certificate.subjectAltName ?? "",
    "Valid From": new Date(certificate.validFrom).toISOString(),
    "Valid Until": new Date(certificate.validTo).toISOString(),
    Fingerprint: certificate.fingerprint256,
  };
  invocation.out.pairs(Object.entries(rows));
  return Promise.resolve(0);
}

function positiveDays(days: number): number {
  if (days > 0) return days;
  throw errors.flagValue({ flag: "days", expected: "a number above zero", value: days });
}

/** Overwriting a key would lose it, and invalidate everything that it has signed. */
function refuseToOverwrite(paths: readonly string[]): void {
  const existing = paths.find((path) => existsSync(path));
  if (existing !== undefined) throw errors.invalid({ reason: `${existing} already exists: move it away first` });
}

function save(paths: { readonly certificate: string; readonly key: string }, issued: IssuedCertificate): void {
  writeFileSync(paths.certificate, issued.certificate, { mode: 0o644, flag: "wx" });
  writeFileSync(paths.key, issued.key, { mode: 0o600, flag: "wx" });
}
