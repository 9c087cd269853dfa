import { compareTexts, NS_PER_MS, StatusError } from "@steppe/shared";

import { errors } from "../../errors.js";
import { idText, shortId, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { askForConfirmation } from "../../objects/confirmation.js";
import { OUTDATED_INVITATIONS } from "./tokens.js";

export async function listMachines(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const machines = (await api.request("listMachines")).sort(
    (a, b) => compareTexts(b.Role, a.Role) || compareTexts(a.Name, b.Name),
  );
  if (await invocation.printed(machines)) return 0;
  const rows = machines.map(({ ID, Name, Role, Address, Status, JoinTimeMs }) => [
    idText(ID, verbose),
    Name,
    Role,
    Address,
    Status,
    timeText(JoinTimeMs * NS_PER_MS),
  ]);
  if (rows.length === 0) out.line("No machine has joined with `steppe cluster init` or `steppe cluster join`");
  else out.table(["ID", "Name", "Role", "Address", "Status", "Joined"], rows);
  return 0;
}

export async function removeMachine(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const given = invocation.arg(0);
  const named = (await api.request("listMachines")).filter(({ ID, Name }) => [ID, shortId(ID), Name].includes(given));
  const present = named.filter(({ Removed }) => !Removed);
  if (present.length > 1) {
    const list = present.map(({ ID, Address, Status }) => `${shortId(ID)}  ${Address}  ${Status}`).join("\n");
    throw errors.ambiguousName({ kind: "machine", name: given, list });
  }
  const machine = present[0] ?? named[0];
  if (machine === undefined)
    throw errors.invalid({
      reason: `no machine has the name or ID "${given}": \`steppe cluster machines\` lists them`,
    });
  const { ID, Name, Role } = machine;
  if (!(await askForConfirmation(invocation, `Remove the ${Role} ${Name} for good?`)))
    throw errors.declined({ id: Name });
  const remove = () => api.request("removeMachine", { id: ID, query: { force: flags.switch("force") } });
  // The leader first transfers leadership, and its successor removes it. A second removal changes nothing.
  await remove().catch((error: Error) =>
    error instanceof StatusError && error.statusCode >= 500 ? remove() : Promise.reject(error),
  );
  out.line(`The ${Role} ${Name} was removed. Its agent stops, with its tasks, when it next reaches a server.`);
  if (Role !== "server") return 0;
  out.line(
    `The data directory with the node-id ${ID} holds the cluster's keys and tokens: erase it, except for what you need of host_volumes.`,
  );
  invocation.note(OUTDATED_INVITATIONS);
  return 0;
}

export async function showAuthority({ api, out }: Invocation): Promise<number> {
  out.line((await api.request("getClusterAuthority")).RootCertificates.trimEnd());
  return 0;
}

export async function rotateAuthority({ api, out }: Invocation): Promise<number> {
  const { ActiveRootID } = await api.request("rotateClusterAuthority");
  out.line(`The new root is ${shortId(ActiveRootID)}. Servers use it now, and nodes within an hour.`);
  out.line("Save a snapshot: after a restore of an earlier one into new servers, each node has to join again.");
  return 0;
}
