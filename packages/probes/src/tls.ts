import { isIP } from "node:net";

/** How a probe verifies a service's certificate. */
export interface TlsProbe {
  /** The name that the certificate must have. By default the host of the address. */
  readonly tlsServerName?: string | undefined;
  readonly tlsSkipVerify?: boolean | undefined;
}

/** Converts to options of `node:tls`. An IP address is not allowed as an SNI name (RFC 6066 3). */
export function tlsOptions({ tlsServerName = "", tlsSkipVerify = false }: TlsProbe, host: string) {
  return { servername: tlsServerName || (isIP(host) === 0 ? host : ""), rejectUnauthorized: !tlsSkipVerify };
}
