import { INGRESS_JOB, type IngressSettings, type IngressStatus } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { confirmOverwrite } from "../../objects/confirmation.js";
import { byId } from "../../request.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { monitorRelease } from "../deployments/monitor.js";
import { ingressJob, JOB_FLAGS, type JobChoices } from "./ingress-job.js";

const LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory";
const MEMORY_MIN_MB = 64;
/** The deployment has waited for the proxies that it started. This is for a revert, and one that was down before. */
const PROXY_WAIT_MS = 30_000;
const WHY = `\`steppe job why -namespace ${INGRESS_JOB.Namespace} ${INGRESS_JOB.ID}\` says why`;

/** Each step can be repeated, so a run that was interrupted is completed by the next. */
export async function setUpIngress(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (flags.switch("destroy")) return destroyIngress(invocation);
  const settings = readSettings(invocation, await api.find("getIngress", {}));
  const current = await api.find("getJob", byId(INGRESS_JOB));
  const choices = readChoices(invocation, current?.Meta ?? {});
  if (current && !current.Stop) await requireNode(invocation, choices);
  const job = ingressJob(choices);
  const { Directory, Email, TermsOfService, Proxy } = await api.request("setIngress", { body: settings });
  if (settings.Proxy && !Proxy)
    throw errors.invalid({ reason: "the servers ignore -trusted-proxies and -access-log: upgrade them first" });
  if (Proxy?.TrustedProxies?.length) out.line(`X-Forwarded-For is trusted from ${Proxy.TrustedProxies.join(", ")}.`);
  if (Proxy?.AccessLog)
    out.line(`Requests are logged: \`steppe job logs -namespace ${INGRESS_JOB.Namespace} ${INGRESS_JOB.ID}\``);
  out.line(`Certificates come from ${Directory}${Email && `, for the account of ${Email}`}.`);
  out.line(`This accepts the authority's terms of service${TermsOfService && `: ${TermsOfService}`}`);
  const { Namespace: name } = INGRESS_JOB;
  if (!(await api.find("getNamespace", { name }))) {
    await api.request("putNamespace", { name, body: { Name: name, Description: "The proxies that serve HTTPS" } });
    // The authoritative region has stored it, and another region copies it a moment later.
    await wait(
      invocation,
      async (state) =>
        (await api.find("getNamespace", { name })) ||
        state.hasLasted(PROXY_WAIT_MS) ||
        waitingFor(`the namespace ${name}`),
    );
  }
  const { EvalID, Warnings } = await api.request("registerJob", { query: { namespace: name }, body: { Job: job } });
  if (Warnings !== "") out.line(out.colour("yellow", `Job Warnings:\n${Warnings}\n`));
  if (flags.switch("detach")) return 0;
  const code = await monitorRelease(invocation, EvalID);
  const proxies = await awaitProxies(invocation, code === 0 || current?.Stable ? PROXY_WAIT_MS : 0);
  out.line();
  if (proxies.length === 0) throw errors.invalid({ reason: `no node runs a proxy: ${WHY}` });
  out.table(
    ["Node", "Proxy", "Addresses"],
    proxies.map(({ NodeName, State, Addresses }) => [NodeName, State, (Addresses ?? []).join(" ")]),
  );
  out.line("\nPoint each domain's A and AAAA records at these addresses, or behind NAT at the nodes' public ones.");
  out.line("Ports 80 and 443 must be open to the internet.");
  if (code === 0 && !proxies.some(isStarting)) return 0;
  invocation.note(`Not every proxy has started: ${WHY}`);
  return code || 1;
}

function readSettings(invocation: Invocation, stored: IngressSettings | undefined): IngressSettings {
  const { flags } = invocation;
  const Email = flags.text("email") ?? stored?.Email ?? "";
  const Directory = flags.text("acme-directory") ?? stored?.Directory ?? LETS_ENCRYPT;
  const caFile = flags.text("acme-ca-file");
  const keptCA = Directory === stored?.Directory ? stored.DirectoryCA : "";
  return {
    Email,
    Directory,
    DirectoryCA: caFile === undefined ? keptCA : caFile && invocation.readFile(caFile),
    Proxy: readProxySettings(invocation, stored?.Proxy),
  };
}

function readProxySettings({ flags }: Invocation, stored: IngressSettings["Proxy"]): IngressSettings["Proxy"] {
  if (!flags.has("trusted-proxies") && !flags.has("access-log")) return undefined;
  const networks = flags
    .text("trusted-proxies")
    ?.split(/[\s,]+/)
    .filter(Boolean);
  return {
    TrustedProxies: networks ?? stored?.TrustedProxies ?? null,
    AccessLog: flags.has("access-log") ? flags.switch("access-log") : stored?.AccessLog === true,
  };
}

/** An empty flag returns to the default. */
function readChoices({ flags }: Invocation, stored: Readonly<Record<string, string>>): JobChoices {
  const values = JOB_FLAGS.map((name) => [name, flags.text(name) ?? stored[name]] as const);
  const choices: JobChoices = Object.fromEntries(values.filter(([, value]) => value));
  const { driver, memory } = choices;
  if (driver !== undefined && driver !== "docker" && driver !== "podman")
    throw errors.flagValue({ flag: "driver", expected: "docker or podman", value: driver });
  if (memory !== undefined && !(Number(memory) >= MEMORY_MIN_MB))
    throw errors.flagValue({ flag: "memory", expected: `at least ${MEMORY_MIN_MB}`, value: memory });
  return choices;
}

/** The proxies on nodes that no longer match would stop at once, and no deployment would bring them back. */
async function requireNode({ api, flags }: Invocation, choices: JobChoices): Promise<void> {
  if (!flags.has("node-pool") && !flags.has("node-class")) return;
  const { "node-pool": pool = "default", "node-class": nodeClass } = choices;
  const inPool = (await api.request("listNodes")).filter(({ NodePool }) => pool === "all" || NodePool === pool);
  if (inPool.some(({ Status, NodeClass }) => Status === "ready" && NodeClass === (nodeClass ?? NodeClass))) return;
  const ofClass = nodeClass === undefined ? "" : ` of the class "${nodeClass}"`;
  throw errors.invalid({
    reason: `no node${ofClass} is ready in the pool "${pool}", so all proxies would stop. Nothing was changed`,
  });
}

const isStarting = ({ State }: IngressStatus["Proxies"][number]): boolean => State === "starting";

function awaitProxies(invocation: Invocation, waitMs: number): Promise<IngressStatus["Proxies"]> {
  return wait(invocation, async (state) => {
    const { Proxies } = await invocation.api.request("getIngress");
    return !Proxies.some(isStarting) || state.hasLasted(waitMs) ? Proxies : waitingFor("the proxies", INGRESS_JOB);
  });
}

async function destroyIngress(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  await confirmOverwrite(invocation, "the ingress", "stops HTTPS for the domains of all jobs");
  if (await api.find("getJob", byId(INGRESS_JOB)))
    await api.request("deregisterJob", byId(INGRESS_JOB, { purge: true }));
  await api.request("deleteIngress");
  out.line("The proxies are stopping, and no certificate is ordered any more.");
  return 0;
}
