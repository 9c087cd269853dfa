// Tries a login as `docker login` does. Source: distribution.github.io, "Token authentication".
import { sendLimitedRequest } from "@steppe/api";
import { certificatesFor } from "@steppe/shared/registry-certificates";

const LIMITS = { timeoutMs: 10_000, bytesMax: 1024 * 1024 };
const LOOPBACK = /^(localhost|127(\.\d+){3})$/;

/** Whether the registry accepts the login. @throws if it does not tell, as when this machine cannot reach it */
export async function acceptsLogin(host: string, username: string, password: string): Promise<boolean> {
  let url = new URL(`https://${host === "docker.io" ? "registry-1.docker.io" : host}/v2/`);
  const isLocal = LOOPBACK.test(url.hostname);
  const { status, headers } = await get(url).catch((error: unknown) => {
    if (!isLocal) throw error;
    return get((url = new URL(`http://${host}/v2/`)));
  });
  if (status !== 401) throw new Error(`it has responded with status ${status}, and asked for no login`);
  const challenge = headers["www-authenticate"] ?? "";
  if (/^bearer /i.test(challenge)) {
    url = new URL(/realm="([^"]*)"/i.exec(challenge)?.[1] ?? "");
    url.searchParams.set("service", /service="([^"]*)"/i.exec(challenge)?.[1] ?? "");
    if (url.protocol !== "https:" && !(isLocal && LOOPBACK.test(url.hostname)))
      throw new Error("it asks for the password without TLS");
  }
  const response = await get(url, {
    Authorization: `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`,
  });
  if (![200, 401, 403].includes(response.status)) throw new Error(`it has responded with status ${response.status}`);
  return response.status === 200;
}

async function get(url: URL, headers: Record<string, string> = {}): ReturnType<typeof sendLimitedRequest> {
  const response = await sendLimitedRequest(url, { ...LIMITS, headers, tls: await certificatesFor(url.host) });
  response.body.destroy();
  return response;
}
