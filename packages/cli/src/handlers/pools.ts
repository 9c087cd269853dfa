import { type Fields, NODE_POOL_FIELDS } from "@steppe/structs/fields";

import { errors } from "../errors.js";
import { idText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { type JobStub, printJobs } from "./job-status.js";
import { listPage } from "./paging.js";
import { applyResource, simple } from "./resources.js";
import { fileFormat, readSpecification, type Row } from "./specification.js";

const HEADINGS: Readonly<Record<string, string>> = {
  Datacenter: "DC",
  NodeClass: "Class",
  SchedulingEligibility: "Eligibility",
};

/** What is in the pool; undefined where that was printed, or is nothing. */
async function listOf<T>(invocation: Invocation, rest: string): Promise<T[] | undefined> {
  const path = `/v1/node/pool/${encodeURIComponent(invocation.arg(0))}/${rest}`;
  const rows = await listPage<T>(invocation, path, { filter: invocation.flags.text("filter") });
  if (await invocation.printed(rows)) return undefined;
  if (rows.length > 0) return rows;
  invocation.out.line(`No ${rest} in the node pool "${invocation.arg(0)}"`);
  return undefined;
}

const NODE_COLUMNS = ["ID", "Datacenter", "Name", "NodeClass", "Drain", "SchedulingEligibility", "Status"];

export async function listPoolNodes(invocation: Invocation): Promise<number> {
  const rows = await listOf<Row>(invocation, "nodes");
  if (rows !== undefined)
    invocation.out.table(
      NODE_COLUMNS.map((column) => HEADINGS[column] ?? column),
      rows.map((row) =>
        NODE_COLUMNS.map((column) =>
          column === "ID" ? idText(String(row["ID"]), invocation.verbose) : simple(row[column]),
        ),
      ),
    );
  return 0;
}

export async function listPoolJobs(invocation: Invocation): Promise<number> {
  const rows = await listOf<JobStub>(invocation, "jobs");
  if (rows !== undefined) printJobs(invocation, rows);
  return 0;
}

/** In files a pool is a block with its name, `node_pool "NAME" { ... }`; in the API's own JSON it is the whole. */
const POOL_FILE: Fields = {
  ...NODE_POOL_FIELDS,
  NodePool: { key: "node_pool", block: NODE_POOL_FIELDS, label: "name" },
};

export async function applyPool(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  const { NodePool, ...whole } = await readSpecification(invocation, path, POOL_FILE, fileFormat(invocation));
  const body: Row = { ...whole, ...(NodePool as Row | undefined) };
  const name = body["Name"];
  if (typeof name !== "string") throw errors.file({ path, reason: 'it has no block node_pool "NAME" { ... }' });
  return applyResource(invocation, "pool", body, name);
}
