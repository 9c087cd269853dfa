import { resolve } from "node:path";

import { requestVault, type VaultConnection, VaultError, type VaultRequest } from "@steppe/api/vault";
import { parseBool } from "@steppe/shared";

import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";
import { hasYesFlag, prompt } from "../objects/confirmation.js";

const DEFAULT_AUTH_PATH = "jwt-nomad";
const MOUNT_PATH = /^[\w-][\w.-]*(\/[\w-][\w.-]*)*$/;
/** Vault chooses an auth method's accessor when the method is enabled, and the policy must contain it. */
const ACCESSOR = "AUTH_METHOD_ACCESSOR";

interface Setup {
  readonly authPath: string;
  readonly kvPath: string;
  /** The name of both the role and the policy. */
  readonly name: string;
  readonly jwksUrl: string;
  readonly jwksCa: string | undefined;
}

/** One object in Vault. */
interface Step {
  readonly what: string;
  readonly path: string;
  readonly body: object;
}

type Vault = <T>(request: VaultRequest) => Promise<T>;

/** Creates the auth method, policy and role with which tasks log in. Objects that exist already are left unchanged. */
export async function setUpVault(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  if (flags.switch("check")) return checkJobs(invocation);
  const setup = readSetup(invocation);
  const destroys = flags.switch("destroy");
  // The configuration and the role are deleted with their auth method.
  const steps = stepsOf(setup).filter(({ path }) => !destroys || path.startsWith("sys/"));
  if (flags.switch("dry-run")) {
    for (const { what, path, body } of steps) {
      out.line(`# ${what}\n${destroys ? "DELETE" : "PUT"} /v1/${path}`);
      if (!destroys) out.line(`${JSON.stringify(body, null, 2)}\n`);
    }
    return 0;
  }
  const { vault, connection } = connect();
  await assertNotForOtherCluster(vault, setup);
  const question = `${destroys ? "Delete" : "Create"} ${steps.map(({ what }) => what).join(", ")} in ${connection.address}?`;
  if (!hasYesFlag(invocation) && !(await prompt(question)))
    throw errors.invalid({ reason: "nothing was changed: answer yes, or use -yes" });
  for (const step of steps) {
    if (destroys) await vault({ method: "DELETE", path: step.path });
    out.line(`${destroys ? "Deleted" : await create(vault, setup, step)} ${step.what}`);
  }
  if (!destroys) out.line(nextSteps(setup, connection));
  return 0;
}

/** Lists the jobs that use Vault and declare no identity for it. Nomad's command line has this check for upgrades. */
async function checkJobs(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const report = await api.request("checkVaultUpgrade");
  if (await invocation.printed(report)) return 0;
  const rows = (report.JobsWithoutVaultIdentity ?? []).map(({ ID, Namespace }) => [ID, Namespace]);
  if (rows.length === 0) out.line("The cluster is ready to use workload identities with Vault.");
  else out.table(["Job Without Vault Identity", "Namespace"], rows);
  return 0;
}

function readSetup(invocation: Invocation): Setup {
  const { flags } = invocation;
  const mount = (flag: string, byDefault: string): string => {
    const value = (flags.text(flag) ?? byDefault).replace(/^\/|\/$/g, "");
    if (!MOUNT_PATH.test(value)) throw errors.flagValue({ flag, expected: `a path such as ${byDefault}`, value });
    return value;
  };
  const authPath = mount("auth-path", DEFAULT_AUTH_PATH);
  const jwksUrl = flags.text("jwks-url") ?? `${invocation.api.address}/.well-known/jwks.json`;
  if (!/^https?:\/\//.test(jwksUrl))
    throw errors.flagValue({ flag: "jwks-url", expected: "an http or https URL", value: jwksUrl });
  const caFile = flags.text("jwks-ca-file");
  return {
    authPath,
    kvPath: mount("kv-path", "secret"),
    name: `${authPath === DEFAULT_AUTH_PATH ? "nomad" : authPath.replaceAll("/", "-").toLowerCase()}-workloads`,
    jwksUrl,
    jwksCa: caFile === undefined ? undefined : invocation.readFile(caFile),
  };
}

function stepsOf({ authPath, kvPath, name, jwksUrl, jwksCa }: Setup): Step[] {
  const claim = (key: string): string => `{{identity.entity.aliases.${ACCESSOR}.metadata.${key}}}`;
  const job = `${claim("nomad_namespace")}/${claim("nomad_job_id")}`;
  const policy = [
    `path "${kvPath}/data/${job}" { capabilities = ["read"] }`,
    `path "${kvPath}/data/${job}/*" { capabilities = ["read"] }`,
    `path "${kvPath}/metadata/${job}/*" { capabilities = ["list"] }`,
  ].join("\n");
  const role = {
    role_type: "jwt",
    bound_audiences: ["vault.io"],
    // The claim names the entity whose metadata the policy reads. `sub` differs between namespaces, the job ID may not.
    user_claim: "sub",
    claim_mappings: { nomad_namespace: "nomad_namespace", nomad_job_id: "nomad_job_id", nomad_task: "nomad_task" },
    token_type: "service",
    token_period: "30m",
    token_policies: [name],
  };
  const config = { jwks_url: jwksUrl, jwks_ca_pem: jwksCa, jwt_supported_algs: ["RS256"], default_role: name };
  return [
    { what: `the auth method ${authPath}`, path: `sys/auth/${authPath}`, body: { type: "jwt" } },
    { what: `its configuration for ${jwksUrl}`, path: `auth/${authPath}/config`, body: config },
    { what: `the policy ${name}`, path: `sys/policies/acl/${name}`, body: { policy } },
    { what: `the role ${name}`, path: `auth/${authPath}/role/${name}`, body: role },
  ];
}

/** Uses the environment variables of Vault's own command line. */
function connect(): { vault: Vault; connection: VaultConnection } {
  const variable = (name: string): string => process.env[`VAULT_${name}`]?.trim() ?? "";
  const [address, token] = [variable("ADDR"), variable("TOKEN")];
  if (!/^https?:\/\//.test(address) || token === "")
    throw errors.invalid({ reason: "set VAULT_ADDR to Vault's URL, and VAULT_TOKEN to an administrator's token" });
  const connection: VaultConnection = {
    address,
    namespace: variable("NAMESPACE"),
    caFile: variable("CACERT"),
    caPath: variable("CAPATH"),
    certFile: variable("CLIENT_CERT"),
    keyFile: variable("CLIENT_KEY"),
    serverName: variable("TLS_SERVER_NAME"),
    skipVerify: parseBool(variable("SKIP_VERIFY")) === true,
  };
  const vault: Vault = async <T>(request: VaultRequest) => {
    try {
      return await requestVault<T>(connection, { ...request, token });
    } catch (error) {
      if (!(error instanceof VaultError)) throw error;
      if (error.status === 404 && request.method === "GET") return {} as T;
      const hint = /jwks/i.test(error.message) ? " (Vault must reach -jwks-url, and trust its certificate)" : "";
      throw errors.invalid({ reason: `${request.method} /v1/${request.path}: ${error.message}${hint}` });
    }
  };
  return { vault, connection };
}

async function accessorOf(vault: Vault, { authPath }: Setup): Promise<string | undefined> {
  const methods = await vault<{ data?: Record<string, { accessor: string }> }>({ method: "GET", path: "sys/auth" });
  return methods.data?.[`${authPath}/`]?.accessor;
}

/** A Nomad cluster may still depend on the auth method. */
async function assertNotForOtherCluster(vault: Vault, { authPath, jwksUrl }: Setup): Promise<void> {
  const { data } = await vault<{ data?: { jwks_url?: string } }>({ method: "GET", path: `auth/${authPath}/config` });
  if (data === undefined || data.jwks_url === jwksUrl) return;
  throw errors.invalid({
    reason:
      `the auth method ${authPath} trusts ${data.jwks_url || "other keys"}, not ${jwksUrl}: ` +
      "name that with -jwks-url if it is this cluster, or choose another -auth-path",
  });
}

/** Returns the verb for the command's output. */
async function create(vault: Vault, setup: Setup, { path, body }: Step): Promise<string> {
  const accessor = await accessorOf(vault, setup);
  const exists = path.startsWith("sys/auth/")
    ? accessor !== undefined
    : (await vault<{ data?: object }>({ method: "GET", path })).data !== undefined;
  if (exists) return "Kept";
  const filledIn = JSON.parse(JSON.stringify(body).replaceAll(ACCESSOR, accessor ?? "")) as object;
  await vault({ method: "PUT", path, body: filledIn });
  return "Created";
}

function nextSteps({ authPath, kvPath }: Setup, connection: VaultConnection): string {
  const { address, namespace, caFile, caPath, certFile, serverName, skipVerify } = connection;
  const settings = Object.entries({
    enabled: true,
    address,
    namespace,
    ca_file: caFile && resolve(caFile),
    ca_path: caPath && !caFile && resolve(caPath),
    tls_server_name: serverName,
    tls_skip_verify: skipVerify,
    jwt_auth_backend_path: authPath !== DEFAULT_AUTH_PATH && authPath,
  }).flatMap(([name, value]) => (value ? `  ${name} = ${JSON.stringify(value)}\n` : []));
  return (
    `\nA job with a vault block can read ${kvPath}/NAMESPACE/JOB and the paths below it.\n` +
    (caFile || caPath ? "Copy Vault's CA certificate to every agent's machine, at the path below.\n" : "") +
    // The administrator's own certificate is not for the agents.
    (certFile ? "If Vault demands client certificates, also give each agent a cert_file and a key_file.\n" : "") +
    `Add this to the configuration of servers and nodes, and restart them:\n\nvault {\n${settings.join("")}}`
  );
}
