import { defineErrors } from "@steppe/shared";

/** Errors in an agent's certificates and key. */
export const tlsErrors = defineErrors({
  fileMissing: { message: 'TLS is on (tls.http or tls.rpc): set "{key}" in the "tls" block' },
  unreadable: { message: "Cannot read {path} (tls.{key}): {reason}" },
  invalid: { message: "The certificates are not usable ({caFile}, {certFile}, {keyFile}): {reason}" },
  expired: { message: "The certificate {certFile} was valid until {until}: renew it with `steppe tls cert create`" },
  wrongServer: {
    message:
      "The certificate {certFile} is not for {name}, so that no agent would take this one for a server: `steppe tls cert create -server -region {region}` makes one that is",
  },
  otherAuthority: { message: "The certificate of {address} is not from the authority of the region that it names" },
  removedPeer: { message: "the machine at {address} was removed from the cluster" },
  wrongPeer: { message: "the certificate of {address} is for {names}, not for {expected}" },
});
