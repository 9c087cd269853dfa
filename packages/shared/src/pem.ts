import { defineErrors } from "./errors.js";
import { decodeText } from "./text.js";

const pemErrors = defineErrors({
  der: {
    message: "{name} is in DER: `openssl {tool} -inform der -in {name}` converts it to PEM",
    status: 400,
  },
  locked: {
    message: "{name} is locked with a passphrase: `openssl pkey -in {name}` writes an unencrypted key",
    status: 400,
  },
  other: { message: "{name} holds {found}, and no {wanted}", status: 400 },
});

/** For each kind of file: the PEM label that it must contain, and the openssl command that converts it. */
const KINDS = {
  certificate: { label: /^(X509 |TRUSTED )?CERTIFICATE$/, tool: "x509" },
  key: { label: /PRIVATE KEY$/, tool: "pkey" },
};

/**
 * Validates a certificate or private key file and normalizes its encoding, line ends and indentation. The errors of TLS
 * libraries name neither the file nor the problem. `name` identifies the file in errors.
 * @throws if the file does not contain the wanted kind of PEM block (status 400)
 */
export function readPem(bytes: Uint8Array, wanted: keyof typeof KINDS, name: string): string {
  const { label, tool } = KINDS[wanted];
  // DER starts with an ASN.1 SEQUENCE header, which no text file does.
  if (bytes[0] === 0x30 && (bytes[1] ?? 0) >= 0x80) throw pemErrors.der({ name, tool });
  // PEM that was copied from YAML is indented, which OpenSSL rejects.
  const text = decodeText(bytes, name)
    .replace(/\r\n?/g, "\n")
    .replace(/^[^\S\n]+/gm, "");
  const labels = [...text.matchAll(/^\s*-----BEGIN ([A-Z0-9 ]+)-----/gm)].map(([, found = ""]) => found);
  if (labels.includes("ENCRYPTED PRIVATE KEY") || /^Proc-Type: .*ENCRYPTED/m.test(text))
    throw pemErrors.locked({ name });
  if (!labels.some((one) => label.test(one)))
    throw pemErrors.other({ name, wanted, found: labels.join(" and ").toLowerCase() || "no PEM block" });
  return text;
}
