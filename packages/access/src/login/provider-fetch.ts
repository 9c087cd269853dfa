import { buffer } from "node:stream/consumers";

import { sendLimitedRequest } from "@steppe/api";
import { defineErrors, errorMessage } from "@steppe/shared";

const errors = defineErrors({
  providerInsecure: { message: "{url} is not https, so its responses could be forged" },
  providerFailed: { message: "{url}: {reason}" },
});

const LIMITS = { timeoutMs: 10_000, bytesMax: 1024 * 1024 };
const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/;

/** Only a provider on this machine may be contacted without TLS. */
export function allowsPlainHttp(url: URL): boolean {
  return LOOPBACK.test(url.hostname);
}

interface FetchOptions {
  readonly method?: string;
  readonly headers?: ConstructorParameters<typeof Headers>[0];
  readonly body?: unknown;
  readonly signal?: AbortSignal | null;
}

/**
 * Returns a `fetch` for identity providers that trusts the given certificate authorities, which the built-in `fetch`
 * cannot do. It limits time and size, and does not follow redirects.
 */
export function providerFetch(authorities: readonly string[]) {
  return async (
    address: string | URL,
    { method = "GET", headers, body, signal }: FetchOptions = {},
  ): Promise<Response> => {
    const url = new URL(address);
    if (url.protocol !== "https:" && !allowsPlainHttp(url)) throw errors.providerInsecure({ url: url.origin });
    try {
      const { status, ...response } = await sendLimitedRequest(url, {
        ...LIMITS,
        method,
        headers: Object.fromEntries(new Headers(headers)),
        body: body instanceof URLSearchParams || typeof body === "string" ? body.toString() : undefined,
        tls: authorities.length > 0 ? { ca: [...authorities] } : {},
        signal: signal ?? undefined,
      });
      const bytes = await buffer(response.body);
      const received = new Headers();
      for (const [name, value] of Object.entries(response.headers))
        if (typeof value === "string") received.set(name, value);
      return new Response(status === 204 || status === 304 ? null : bytes, { status, headers: received });
    } catch (error) {
      throw errors.providerFailed({ url: url.origin, reason: errorMessage(error) }, error);
    }
  };
}
