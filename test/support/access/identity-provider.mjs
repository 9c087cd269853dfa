import { generateKeyPairSync } from "node:crypto";
import { createServer } from "node:http";

import { Provider } from "oidc-provider";

/**
 * A certified provider of OpenID Connect on loopback, whose clients are given as JSON. It prints its address, and ends with its standard input.
 * Everybody may log in by the pages that it has for trying things out.
 */
const clients = JSON.parse(process.argv[2] ?? "[]");
const AUDIENCE = "https://steppe.example";

const KEYS = [
  ["RS256", "rsa", { modulusLength: 2048 }],
  ["ES256", "ec", { namedCurve: "P-256" }],
  ["EdDSA", "ed25519", {}],
];
const keys = KEYS.map(([alg, type, options]) => ({
  ...generateKeyPairSync(type, options).privateKey.export({ format: "jwk" }),
  ...{ alg, kid: alg, use: "sig" },
}));

const server = createServer();
server.listen(0, "127.0.0.1", () => {
  const issuer = `http://127.0.0.1:${server.address().port}`;
  const provider = new Provider(issuer, {
    clients,
    jwks: { keys },
    cookies: { keys: ["a key for cookies"] },
    scopes: ["openid", "groups"],
    claims: { openid: ["sub"], groups: ["groups", "email"] },
    findAccount: (_, id) => ({
      accountId: id,
      claims: () => ({ sub: id, groups: ["engineering", "oncall"], email: `${id}@example.org` }),
    }),
    clientAuthMethods: ["client_secret_basic", "client_secret_post", "client_secret_jwt", "private_key_jwt", "none"],
    enabledJWA: {
      idTokenSigningAlgValues: ["RS256", "ES256", "EdDSA"],
      clientAuthSigningAlgValues: ["HS256", "RS256"],
    },
    features: {
      clientCredentials: { enabled: true },
      // Tokens for programs are JWTs, for whoever the program names.
      resourceIndicators: {
        enabled: true,
        defaultResource: () => AUDIENCE,
        useGrantedResource: () => false,
        getResourceServerInfo: () => ({ scope: "", audience: AUDIENCE, accessTokenFormat: "jwt" }),
      },
    },
  });
  server.on("request", provider.callback());
  process.stdout.write(`${issuer}\n`);
});
process.stdin.on("end", () => process.exit(0)).resume();
