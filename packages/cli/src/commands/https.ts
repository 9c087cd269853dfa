import { type Command, DETACH, flag, OUTPUT_FLAGS } from "../command.js";

export const httpsCommands: readonly Command[] = [
  {
    name: "setup ingress",
    summary: "starts the proxies that serve HTTPS, or changes them; flags that are left out keep their values",
    flags: {
      email: flag.text("your address for the certificate authority, which Let's Encrypt does not need"),
      "acme-directory": flag.text("the URL of the authority's ACME directory (Let's Encrypt's)"),
      "acme-ca-file": flag.text("the root of that URL's own TLS certificate, for a private authority"),
      "trusted-proxies": flag.text("the networks of your load balancer or CDN, separated by commas"),
      "access-log": flag.switch("the proxies log each request; -access-log=false ends that"),
      image: flag.text("Caddy's image (caddy:2.11.2)"),
      driver: flag.text("docker or podman (docker)"),
      "node-pool": flag.text("the pool whose nodes run a proxy, or all (default)"),
      "node-class": flag.text("only the nodes of this class run a proxy"),
      memory: flag.number("each proxy's memory in MB (256)"),
      destroy: flag.switch("stop the proxies, and forget the account; certificates stay until they expire"),
      yes: flag.switch("do not ask for confirmation"),
      ...DETACH,
    },
    waits: true,
    run: async (invocation) => (await import("../handlers/https/ingress.js")).setUpIngress(invocation),
  },
  {
    name: "job domains",
    arguments: "JOB",
    summary: "shows a job's HTTPS domains, each with its certificate's expiry or why it has none",
    flags: { ...OUTPUT_FLAGS, retry: flag.switch("repeat failed orders as soon as the rate limits allow") },
    waits: true,
    run: async (invocation) => (await import("../handlers/https/domains.js")).showDomains(invocation),
  },
];
