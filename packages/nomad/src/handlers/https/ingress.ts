import { X509Certificate } from "node:crypto";
import { isIP } from "node:net";

import { awaitActiveKey, hasRootKey, ingressKeysOf, withHttpsSecret } from "@steppe/access";
import { isProxyServing, proxiesOf } from "@steppe/leader";
import { errorMessage } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  decode,
  INGRESS_KEY,
  type Ingress,
  type IngressSettings,
  IngressSettingsSchema,
  type IngressStatus,
  NodeStatus,
  PUBLIC_ADDRESSES_ATTRIBUTE,
  shownNodeStatus,
} from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { httpsErrors } from "./errors.js";

const CA_CHARACTERS_MAX = 64 * 1024;
const TRUSTED_PROXIES_MAX = 1000;

/** The operator's settings. The proxies are an ordinary job, which the command line registers. */
export const ingressHandlers = {
  getIngress: (view) => {
    const ingress = view.get("ingress", INGRESS_KEY);
    const index = view.tableIndex("ingress", "allocations");
    return ingress ? { data: statusOf(view, ingress), index } : { missing: "no ingress is set up", index };
  },

  setIngress: async (context, request) => {
    const { state, keyring, acme, propose } = context;
    const settings = checked(decode(IngressSettingsSchema, request.body ?? {}));
    await awaitActiveKey(context);
    const existing = state.get("ingress", INGRESS_KEY);
    const keys = existing && hasRootKey(state, existing) ? ingressKeysOf(keyring, existing) : await acme.generateKeys();
    // Settings that the authority refuses must not replace working ones. An account whose key is not stored is unused.
    const TermsOfService = await acme
      .account(settings, keys.AccountKey)
      .register()
      .catch((error: unknown) => {
        throw httpsErrors.noAccount({ reason: errorMessage(error) }, error);
      });
    const indexes = { CreateIndex: 0, ModifyIndex: existing?.ModifyIndex ?? 0 };
    const Proxy = settings.Proxy ?? existing?.Proxy;
    const row: Ingress = { ...settings, ...(Proxy && { Proxy }), TermsOfService, KeyID: "", Data: "", ...indexes };
    const writes = [withHttpsSecret(keyring, { table: "ingress", row }, JSON.stringify(keys))];
    const { index } = await propose("httpsWrite", { writes });
    return { data: statusOf(state, row), index };
  },

  deleteIngress: async ({ state, propose }) => {
    const row = state.get("ingress", INGRESS_KEY);
    if (!row) return { index: state.index };
    const { index } = await propose("httpsWrite", { writes: [{ table: "ingress", row, remove: true }] });
    return { index };
  },
} satisfies Partial<Handlers>;

function checked({ Email, Directory, DirectoryCA, Proxy }: IngressSettings): IngressSettings {
  const invalid = (setting: string, expected: string): Error => httpsErrors.invalidSetting({ setting, expected });
  if (Email.length > 254 || !/^([\w.+'=-]+@[a-z\d-]+(\.[a-z\d-]+)+)?$/i.test(Email))
    throw invalid("the email address", "one address, or empty");
  const url = Directory.length <= 2048 && URL.canParse(Directory) ? new URL(Directory) : undefined;
  if (url?.protocol !== "https:" || url.username !== "" || url.password !== "")
    throw invalid("the ACME directory", "an https URL without a user");
  if (DirectoryCA !== "" && !hasOnlyCertificates(DirectoryCA))
    throw invalid("the directory's CA", "certificates in PEM of at most 64 KiB, without a private key");
  const trusted = Proxy?.TrustedProxies ?? [];
  if (trusted.length > TRUSTED_PROXIES_MAX) throw invalid("the trusted proxies", `at most ${TRUSTED_PROXIES_MAX}`);
  const malformed = trusted.find((text) => !isNetwork(text))?.slice(0, 60);
  if (malformed !== undefined)
    throw invalid(
      "the trusted proxies",
      `addresses or networks, such as 10.0.0.0/24, and not ${JSON.stringify(malformed)}`,
    );
  return { Email, Directory: url.href, DirectoryCA, ...(Proxy && { Proxy }) };
}

/** As strict as Caddy, which would refuse its whole configuration. */
function isNetwork(text: string): boolean {
  const [, address = "", bits = "0"] = /^([\da-f.:]+)(?:\/(0|[1-9]\d{0,2}))?$/i.exec(text) ?? [];
  return isIP(address) !== 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128);
}

function hasOnlyCertificates(pem: string): boolean {
  if (pem.length > CA_CHARACTERS_MAX || pem.includes("PRIVATE KEY")) return false;
  try {
    return new X509Certificate(pem).raw.length > 0;
  } catch {
    return false;
  }
}

function statusOf(view: ReadView, { Email, Directory, DirectoryCA, TermsOfService, Proxy }: Ingress): IngressStatus {
  const Proxies = proxiesOf(view).map((alloc) => {
    const node = view.get("nodes", alloc.NodeID);
    const [Status, Attributes] = [node && shownNodeStatus(node), node?.Attributes];
    const addresses = Attributes?.[PUBLIC_ADDRESSES_ATTRIBUTE] ?? Attributes?.["unique.network.ip-address"];
    return {
      AllocID: alloc.ID,
      NodeID: alloc.NodeID,
      NodeName: alloc.NodeName,
      State: Status !== NodeStatus.ready ? "unreachable" : isProxyServing(view, alloc) ? "serving" : "starting",
      Addresses: addresses?.split(",") ?? null,
    };
  });
  Proxies.sort((a, b) => (a.NodeName < b.NodeName ? -1 : 1));
  return { Email, Directory, DirectoryCA, TermsOfService, ...(Proxy && { Proxy }), Proxies };
}
