import { isRecord } from "@steppe/shared";
import { type Fields, NODE_POOL_FIELDS } from "@steppe/structs/fields";
import { shownNodeStatus } from "@steppe/structs/status";

import { errors } from "../../errors.js";
import { idText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { listPage } from "../../objects/paging.js";
import { reportApplied } from "../../objects/resources.js";
import { fileFormat, readSpecification } from "../../objects/specification.js";
import { printJobs } from "../jobs/job-status.js";

const poolRequest = (invocation: Invocation) => ({
  name: invocation.arg(0),
  query: { filter: invocation.flags.text("filter") },
});

export async function listPoolNodes(invocation: Invocation): Promise<number> {
  const { out, verbose } = invocation;
  const nodes = await listPage(invocation, "listNodePoolNodes", poolRequest(invocation));
  if (await invocation.printed(nodes)) return 0;
  if (nodes.length === 0) out.line(`No nodes in the node pool "${invocation.arg(0)}"`);
  else
    out.table(
      ["ID", "DC", "Name", "Class", "Drain", "Eligibility", "Status"],
      nodes.map((node) => [
        idText(node.ID, verbose),
        node.Datacenter,
        node.Name,
        node.NodeClass,
        node.Drain,
        node.SchedulingEligibility,
        shownNodeStatus(node),
      ]),
    );
  return 0;
}

export async function listPoolJobs(invocation: Invocation): Promise<number> {
  const jobs = await listPage(invocation, "listNodePoolJobs", poolRequest(invocation));
  if (await invocation.printed(jobs)) return 0;
  if (jobs.length === 0) invocation.out.line(`No jobs in the node pool "${invocation.arg(0)}"`);
  else printJobs(invocation, jobs);
  return 0;
}

/** In HCL a pool is a labelled block, `node_pool "NAME" { ... }`. In the API's JSON its fields are at the top level. */
const POOL_FILE: Fields = {
  ...NODE_POOL_FIELDS,
  NodePool: { key: "node_pool", block: NODE_POOL_FIELDS, label: "name" },
};

export async function applyPool(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  const { NodePool, ...whole } = await readSpecification(invocation, path, POOL_FILE, fileFormat(invocation));
  const body = isRecord(NodePool) ? { ...whole, ...NodePool } : whole;
  const name = body["Name"];
  if (typeof name !== "string") throw errors.file({ path, reason: 'it has no block node_pool "NAME" { ... }' });
  await invocation.api.request("putNodePool", { name, body });
  return reportApplied(invocation, "pool", name);
}
