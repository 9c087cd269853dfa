import type { Finding } from "@steppe/leader";
import { namespaceFlag } from "@steppe/shared";
import { isImageNeeded, type ReadView } from "@steppe/state";

import { agentLog, finding, onMachine, shellWord } from "../finding.js";
import type { Received } from "./machine-problems.js";

/** The images that no server has, and the servers that lack images of the others. */
export function imageProblems(view: ReadView, reports: ReadonlyMap<string, Received>): Finding[] {
  const servers = [...reports].flatMap(([name, { LackedImages: lacked }]) => (lacked ? { name, lacked } : []));
  const unavailable = servers.flatMap(({ lacked }) => lacked.filter(({ IsUnavailable }) => IsUnavailable));
  const lost = new Set<string>();
  const found: Finding[] = [];
  for (const [key, { length }] of Map.groupBy(unavailable, ({ Key }) => Key)) {
    if (length < servers.length) continue;
    lost.add(key);
    const image = view.get("images", key);
    if (!image || !isImageNeeded(view, image)) continue;
    const { Namespace, Name } = image;
    const Summary = `No server has all of the image ${Name}, so no other node can start it: push or release it again`;
    const Command = `steppe image push${namespaceFlag(Namespace)} ${Name}`;
    found.push(finding("image", Name, { Namespace, Severity: "critical", Summary, Command }));
  }
  for (const { name, lacked } of servers) {
    const own = lacked.filter(({ Key }) => !lost.has(Key));
    if (own.length === 0) continue;
    const Detail = own.find(({ Error }) => Error !== "")?.Error ?? "";
    const Summary = `Server ${name} ${Detail ? "cannot copy" : "has yet to copy"} ${own.length} of the stored images`;
    const Command = Detail ? agentLog(name) : "steppe cluster health";
    found.push(finding("server", `${name}/images`, { Severity: "warning", Summary, Detail, Command }));
  }
  return found;
}

/** A push needs a majority of the `voters`, given by name. A cluster that stores no images is not affected. */
export function imageRoomProblems(
  view: ReadView,
  reports: ReadonlyMap<string, Received>,
  voters: readonly string[],
): Finding[] {
  const full = voters.toSorted().flatMap((name) => {
    const room = reports.get(name)?.NoImageRoom;
    return room ? { name, ...room } : [];
  });
  const [first] = full;
  if (!first || voters.length - full.length > voters.length / 2 || view.count("images") === 0) return [];
  const Summary = `No new image can be pushed, because the disk lacks room on ${full.map(({ name }) => name).join(", ")}`;
  const Detail = full
    .map(({ name, FreeMB, ReserveMB }) => `${name} has ${FreeMB} MB free, and images leave ${ReserveMB} MB free`)
    .join("; ");
  const Command = onMachine(first.name, `df -h ${shellWord(first.Directory)}`);
  return [{ ...finding("disk", "", { Severity: "warning", Summary, Detail, Command }), ID: "disk/servers/images" }];
}
