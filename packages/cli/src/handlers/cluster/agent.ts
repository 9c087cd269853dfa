import { revision, version } from "@steppe/agent/version";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { toCell } from "../../objects/object-output.js";
import { resolveId } from "../../objects/resolve.js";
import { versionText } from "../../version-text.js";

export async function showAgent(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const self = await api.request("getAgent");
  if (await invocation.printed(self)) return 0;
  for (const [section, values] of Object.entries(self.stats ?? {}).sort()) {
    out.heading(section);
    for (const [key, value] of Object.entries(values ?? {}).sort()) out.line(`  ${key} = ${String(toCell(value))}`);
  }
  return 0;
}

export async function eventStream(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const stream: AsyncIterable<Buffer> = await api.stream("streamEvents", {
    query: { topic: flags.list("topic"), index: flags.number("index") },
    timeoutMs: 0,
  });
  let rest = "";
  for await (const chunk of stream) {
    const lines = (rest + chunk.toString()).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      // Empty objects are heartbeats.
      if (line.trim() === "" || line.trim() === "{}") continue;
      if (flags.has("t")) await invocation.printed(JSON.parse(line));
      else invocation.out.line(line);
    }
  }
  return 0;
}

export async function monitorAgent(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const node = flags.text("node-id");
  const stream = await api.stream("streamLogs", {
    query: {
      log_level: flags.text("log-level") ?? "info",
      node_id: node === undefined ? undefined : await resolveId(api, "node", node),
      server_id: flags.text("server-id"),
      log_json: flags.switch("json") || undefined,
      plain: true,
    },
    timeoutMs: 0,
  });
  await invocation.out.copy(stream);
  return 0;
}

/** Prints an agent's past log, from its log file or from the systemd journal. */
export async function exportLog(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const node = flags.text("node-id");
  const service = flags.text("service-name");
  if (flags.switch("on-disk") === (service !== undefined))
    throw errors.invalid({ reason: "give either -on-disk or -service-name" });
  const log = await api.stream("exportLogs", {
    query: {
      node_id: node === undefined ? undefined : await resolveId(api, "node", node),
      server_id: flags.text("server-id"),
      on_disk: flags.switch("on-disk") || undefined,
      service_name: service,
      logs_since: flags.text("logs-since"),
      follow: flags.switch("follow") || undefined,
      plain: true,
    },
    timeoutMs: 0,
  });
  await invocation.out.copy(log);
  return 0;
}

export async function collectGarbage(invocation: Invocation): Promise<number> {
  const reconcile = invocation.command.name.includes("reconcile");
  await invocation.api.request(reconcile ? "reconcileSummaries" : "collectGarbage");
  return 0;
}

export async function showVersion(invocation: Invocation): Promise<number> {
  const data = { Version: version(), Revision: revision() };
  if (!(await invocation.printed(data))) invocation.out.line(versionText().trimEnd());
  return 0;
}

/** The page of the argument. Only a word that could be an ID costs a request, so a job's URL needs no agent. */
async function pageOf({ api, args: [name] }: Invocation): Promise<string> {
  if (name === undefined) return "";
  if (/^[0-9a-f]{8}[0-9a-f-]*$/.test(name)) {
    const { Matches } = await api.request("search", { body: { Prefix: name, Context: "all" } });
    const [allocation, node] = [Matches?.["allocs"]?.[0], Matches?.["nodes"]?.[0]];
    if (allocation !== undefined) return `allocations/${allocation}`;
    if (node !== undefined) return `clients/${node}`;
  }
  return `jobs/${encodeURIComponent(name)}${api.namespace === undefined ? "" : `@${encodeURIComponent(api.namespace)}`}`;
}

export async function openInterface(invocation: Invocation): Promise<number> {
  const { api, out, flags } = invocation;
  const query = api.region ? `?region=${encodeURIComponent(api.region)}` : "";
  const url = `${await api.chooseAddress()}/ui/${await pageOf(invocation)}${query}`;
  out.line(url);
  if (flags.switch("show-url") || !out.live) return 0;
  const { spawn } = await import("node:child_process");
  const opener = process.platform === "darwin" ? "open" : "xdg-open";
  // If there is no program to open it, the printed URL is enough.
  spawn(opener, [url], { stdio: "ignore", detached: true })
    .on("error", () => undefined)
    .unref();
  return 0;
}

export async function showMetrics(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const format = flags.text("format") ?? "json";
  if (format !== "json" && format !== "prometheus")
    throw errors.flagValue({ flag: "format", expected: "json or prometheus", value: format });
  if (format === "prometheus") await out.copy(await api.stream("getMetrics", { query: { format } }));
  else {
    const metrics = await api.request("getMetrics");
    if (!(await invocation.printed(metrics))) out.json(metrics);
  }
  return 0;
}
