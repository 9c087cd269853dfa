import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const mesh = () => import("../handlers/mesh.js");

const PAIR = "SOURCE DESTINATION";
const DESCRIPTION = { description: flag.text("why the intention exists") };

/** Commands for the service mesh: who may call whom, and the certificate authority. */
export const meshCommands: readonly Command[] = [
  {
    name: "intention list",
    summary: "lists which services may call which, by precedence",
    flags: { ...OUTPUT_FLAGS, service: flag.text("only the intentions that apply to calls of this service") },
    run: async (invocation) => (await mesh()).listIntentions(invocation),
  },
  {
    name: "intention allow",
    arguments: PAIR,
    summary: "lets a service call another; '*' is any service",
    flags: DESCRIPTION,
    run: async (invocation) => (await mesh()).setIntention(invocation, "allow"),
  },
  {
    name: "intention deny",
    arguments: PAIR,
    summary: "refuses a service's new connections to another; '*' is any service",
    flags: DESCRIPTION,
    run: async (invocation) => (await mesh()).setIntention(invocation, "deny"),
  },
  {
    name: "intention create",
    arguments: PAIR,
    summary: "Consul's form of `allow` and `deny`; fails if the intention exists",
    flags: {
      ...DESCRIPTION,
      allow: flag.switch("allow the calls (the default)"),
      deny: flag.switch("deny the calls"),
      replace: flag.switch("replace an existing intention"),
    },
    run: async (invocation) => (await mesh()).createIntention(invocation),
  },
  {
    name: "intention delete",
    arguments: PAIR,
    summary: "deletes an intention",
    run: async (invocation) => (await mesh()).deleteIntention(invocation),
  },
  {
    name: "intention check",
    arguments: PAIR,
    summary: "tells whether a service may call another, and why; exits with 2 if not",
    flags: OUTPUT_FLAGS,
    run: async (invocation) => (await mesh()).checkIntention(invocation),
  },
  {
    name: "mesh ca status",
    summary: "shows the mesh's root certificates and their settings",
    flags: { ...OUTPUT_FLAGS, pem: flag.switch("print the trusted root certificates") },
    run: async (invocation) => (await mesh()).showAuthority(invocation),
  },
  {
    name: "mesh ca rotate",
    summary: "replaces the mesh's root certificate, without failed calls",
    flags: {
      revoke: flag.switch("after a leak: stop trusting the earlier roots; calls fail until sidecars have renewed"),
      yes: flag.switch("do not ask for confirmation"),
    },
    run: async (invocation) => (await mesh()).rotateRoot(invocation),
  },
  {
    name: "mesh ca set-config",
    summary: "changes how long the mesh's certificates are used",
    flags: {
      "leaf-ttl": flag.text("how long a service's certificate is valid (72h)"),
      "rotation-period": flag.text("how long a root signs before it is replaced (2160h); 0s: until it is old"),
    },
    run: async (invocation) => (await mesh()).configureAuthority(invocation),
  },
];
