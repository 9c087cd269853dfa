import { VaultError } from "@steppe/api/vault";
import { splitVaultPath } from "@steppe/template";

import { encodePath } from "../../servers/variables.js";
import { exactData } from "./exact-numbers.js";
import type { VaultSession } from "./session.js";
import type { VaultAuth } from "./task-token.js";

export interface SecretQuery {
  readonly kind: "read" | "list" | "write" | "pki";
  /** As the job has it, possibly with a query such as `?version=1`. */
  readonly path: string;
  /** The body of a write. */
  readonly data?: Readonly<Record<string, string>>;
  /** `pkiCert` issues one certificate for each destination. */
  readonly destination?: string;
}

/** Vault's response to a read or write. */
export interface VaultSecret {
  readonly request_id?: string;
  readonly lease_id?: string;
  /** In seconds. */
  readonly lease_duration?: number;
  readonly renewable?: boolean;
  readonly data?: Readonly<Record<string, unknown>> | null;
  /** `data` with markers, if it has numbers whose digits it has lost. */
  readonly exactData?: Readonly<Record<string, unknown>>;
  readonly warnings?: readonly string[] | null;
  readonly auth?: (VaultAuth & { readonly accessor?: string; readonly policies?: readonly string[] }) | null;
}

interface Mount {
  readonly data?: { readonly path?: string; readonly type?: string; readonly options?: { version?: string } | null };
}

/** Sends the query to Vault, under the path that its mount expects. @throws VaultError */
export async function fetchSecret(session: VaultSession, token: string, query: SecretQuery): Promise<VaultSecret> {
  const { kind, data } = query;
  const { path, query: parameters } = splitVaultPath(query.path);
  const mount = kind === "pki" ? undefined : await findVersion2Mount(session, token, path);
  const target = mount === undefined ? path : version2Path(mount, path, kind === "list" ? "metadata" : "data");
  const search = kind === "list" ? "list=true" : parameters;
  try {
    const { responseText, ...secret } = await session.request<VaultSecret & { responseText?: string }>({
      method: data ? "PUT" : "GET",
      path: encodePath(target) + (search && `?${search}`),
      token,
      body: data && (mount === undefined ? data : { data }),
      includesText: true,
    });
    const exact = exactData(responseText ?? "");
    return exact ? { ...secret, exactData: exact } : secret;
  } catch (error) {
    if (!(error instanceof VaultError) || error.status !== 404) throw error;
    if (kind === "list") return { data: { keys: [] } };
    throw new VaultError(404, `no secret exists at ${target}`);
  }
}

/** The mount that contains the path, with a trailing slash, if it is a key/value store of version 2. */
async function findVersion2Mount({ request }: VaultSession, token: string, path: string): Promise<string | undefined> {
  try {
    const { data } = await request<Mount>({ method: "GET", path: `sys/internal/ui/mounts/${encodePath(path)}`, token });
    return data?.options?.version === "2" && `${path}/`.startsWith(data.path ?? "\0") ? data.path : undefined;
  } catch (error) {
    // A policy may deny this request and still allow the read.
    if (error instanceof VaultError && !error.isTemporary) return undefined;
    throw error;
  }
}

function version2Path(mount: string, path: string, section: "data" | "metadata"): string {
  const rest = path.slice(mount.length);
  const hasSection = section === "data" ? /^(data|metadata|subkeys)\//.test(rest) : /^metadata(\/|$)/.test(rest);
  return hasSection ? path : `${mount}${section}/${rest}`;
}
