import { type ApiSocketOptions, openApiSocket } from "../../servers/api-socket.js";

/**
 * Serves the task API at `secrets/api.sock`, which forwards requests to a server with their own token. Requests without
 * a token are denied even if ACLs are disabled, because other processes may be able to open the socket. Returns a
 * function that closes it.
 */
export function openTaskApi(secrets: string, { pool, tls }: Omit<ApiSocketOptions, "route">): Promise<() => void> {
  const route: ApiSocketOptions["route"] = ({ url = "/", headers }) =>
    headers.authorization || headers["x-nomad-token"]
      ? { path: url }
      : "the task API requires a token, such as NOMAD_TOKEN";
  return openApiSocket(secrets, "api.sock", { pool, tls, route });
}
