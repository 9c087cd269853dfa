import type { Connection } from "../connection.js";
import { errors } from "../errors.js";

/** What has UUIDs that people shorten. */
const KINDS = {
  allocation: { path: "/v1/allocations", describe: (row: Row) => `${text(row["Name"])} ${text(row["ClientStatus"])}` },
  node: { path: "/v1/nodes", describe: (row: Row) => `${text(row["Name"])} ${text(row["Status"])}` },
  evaluation: { path: "/v1/evaluations", describe: (row: Row) => `${text(row["JobID"])} ${text(row["Status"])}` },
  deployment: { path: "/v1/deployments", describe: (row: Row) => `${text(row["JobID"])} ${text(row["Status"])}` },
  scalingPolicy: { path: "/v1/scaling/policies", describe: (row: Row) => text(row["Type"]) },
  volume: { path: "/v1/volumes?type=host", describe: (row: Row) => text(row["Name"]) },
  claim: { path: "/v1/volumes/claims", describe: (row: Row) => `${text(row["JobID"])} ${text(row["VolumeName"])}` },
} as const;

type Row = Readonly<Record<string, unknown>> & { readonly ID: string };

const text = (value: unknown): string => (typeof value === "string" ? value : "");

/** The whole ID of what a prefix names. Throws where there is none, or more than one. */
export async function resolveId(api: Connection, kind: keyof typeof KINDS, prefix: string): Promise<string> {
  if (/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(prefix)) return prefix.toLowerCase();
  const { path, describe } = KINDS[kind];
  const wanted = prefix.toLowerCase();
  // The server takes prefixes of an even number of digits.
  const even = wanted.replaceAll("-", "").length % 2 === 0 ? wanted : wanted.slice(0, -1);
  if (!/^[0-9a-f-]+$/.test(wanted)) throw errors.notFound({ kind, id: prefix });
  const query = { prefix: even, ...(kind !== "node" && { namespace: api.namespace ?? "*" }) };
  const rows = (await api.get<Row[]>(path, query)).filter((row) => row.ID.startsWith(wanted));
  const [first] = rows;
  if (first === undefined) throw errors.notFound({ kind, id: prefix });
  if (rows.length === 1) return first.ID;
  const list = rows.map((row) => `${row.ID}  ${describe(row)}`).join("\n");
  throw errors.ambiguous({ kind, id: prefix, list });
}

export interface JobName {
  readonly ID: string;
  readonly Namespace: string;
}

/** The job whose ID this is, or starts with this; as Nomad's command line has it, in all namespaces with `-namespace='*'`. */
export async function resolveJob(api: Connection, prefix: string): Promise<JobName> {
  const rows = await api.get<JobName[]>("/v1/jobs", { prefix });
  const exact = rows.filter((row) => row.ID === prefix);
  const found = exact.length > 0 ? exact : rows;
  const [first] = found;
  if (first === undefined) throw errors.notFound({ kind: "job", id: prefix });
  if (found.length === 1) return { ID: first.ID, Namespace: first.Namespace };
  const list = found.map((row) => `${row.ID}  ${row.Namespace}`).join("\n");
  throw errors.ambiguous({ kind: "job", id: prefix, list });
}

export const jobPath = (job: Pick<JobName, "ID">, rest = ""): string => `/v1/job/${encodeURIComponent(job.ID)}${rest}`;
