import { connect, type TLSSocket } from "node:tls";

import { systemClock } from "@steppe/shared";

import { Confirmation, CONFIRMING_PROTOCOL } from "./confirmation.js";
import type { Credentials } from "./mesh-view.js";
import type { Address } from "./messages.js";
import { serviceOf } from "./peer-identity.js";
import { SOCKET_OPTIONS } from "./relay.js";

export interface Instance {
  readonly service: string;
  readonly address: Address;
}

/** Instances that refuse a handshake which offers an unknown protocol, as Consul's proxy can. */
const withoutConfirmations = new WeakSet<Address>();

/** No byte of the application is sent before this resolves, so trying another instance is always safe. */
export async function connectToInstance(
  instance: Instance,
  credentials: Credentials,
  timeoutMs: number,
): Promise<TLSSocket | "denied"> {
  try {
    return await attempt(instance, credentials, timeoutMs);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ERR_SSL_TLSV1_ALERT_NO_APPLICATION_PROTOCOL") throw error;
    withoutConfirmations.add(instance.address);
    return await attempt(instance, credentials, timeoutMs);
  }
}

function attempt(
  { service, address }: Instance,
  { identity: { trustDomain }, context }: Credentials,
  timeoutMs: number,
): Promise<TLSSocket | "denied"> {
  const peer = connect({
    ...address,
    ...(!withoutConfirmations.has(address) && { ALPNProtocols: [CONFIRMING_PROTOCOL] }),
    secureContext: context,
    rejectUnauthorized: true,
    // The port may belong to another service by now.
    checkServerIdentity: (_host, { subjectaltname }) =>
      serviceOf(subjectaltname, trustDomain) === service
        ? undefined
        : new Error(`its certificate is not that of this service in the trust domain ${trustDomain}`),
  });
  // `tls.connect` ignores these among its options.
  peer.setNoDelay(true).setKeepAlive(true, SOCKET_OPTIONS.keepAliveInitialDelay);
  const timer = systemClock.after(timeoutMs, () => peer.destroy(new Error(`no answer within ${timeoutMs} ms`)));
  return new Promise<TLSSocket | "denied">((resolve, reject) => {
    peer.on("error", reject).once("close", () => reject(new Error("it has closed the connection")));
    peer.once("secureConnect", () => {
      if (peer.alpnProtocol !== CONFIRMING_PROTOCOL) return resolve(peer);
      peer.once("data", (first: Buffer) => {
        if (first[0] === Confirmation.connected) {
          peer.allowHalfOpen = true;
          peer.pause().unshift(first.subarray(1));
          return resolve(peer);
        }
        if (first[0] === Confirmation.denied) resolve("denied");
        else reject(new Error("its application does not accept connections"));
        peer.destroy();
      });
    });
  }).finally(() => timer.clear());
}
