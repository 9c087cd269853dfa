import { type Command, flag } from "../../command.js";

const logins = () => import("../../handlers/jobs/registry-logins.js");

export const registryCommands: readonly Command[] = [
  {
    name: "registry login",
    arguments: "HOST",
    summary: "stores the login with which a namespace's jobs pull from a registry",
    flags: {
      username: flag.short("u", flag.text("the user's name")),
      "password-stdin": flag.switch("read the password or token from stdin, instead of asking"),
      "no-verify": flag.switch("do not try the login at the registry first"),
    },
    run: async (invocation) => (await logins()).logIn(invocation),
  },
  {
    name: "registry logout",
    arguments: "HOST",
    summary: "deletes a namespace's login for a registry",
    run: async (invocation) => (await logins()).logOut(invocation),
  },
  {
    name: "registry list",
    summary: "lists the registries for which a namespace has a login",
    run: async (invocation) => (await logins()).listLogins(invocation),
  },
];
