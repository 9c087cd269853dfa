import { type Command, EXAMPLE_FLAGS, flag, OUTPUT_FLAGS, PAGE_FLAGS, VERBOSE } from "../command.js";
import { examples, OUT_FILE } from "./objects.js";

const variables = () => import("../handlers/variables/variables.js");
const TEMPLATE = { template: flag.text("the Go template of -out=go-template") };
export const variableCommands: readonly Command[] = [
  {
    name: "var put",
    arguments: "PATH_OR_@FILE [@FILE] [KEY=VALUE...]",
    summary: "creates a variable, or replaces all its items; KEY=@FILE reads the value from a file",
    flags: {
      ...OUTPUT_FLAGS,
      ...VERBOSE,
      "check-index": flag.number("only if it has this modify index"),
      force: flag.switch("overwrite it without a check"),
      yes: flag.switch("do not ask before items are removed"),
      in: flag.text("the file's format: hcl, json, or env for lines of KEY=VALUE (env if it is named like .env)"),
      out: flag.text("print it as none, hcl, json, table or go-template (none; in a pipe json)"),
      ...TEMPLATE,
    },
    run: async (invocation) => (await variables()).putVariable(invocation),
  },
  {
    name: "var get",
    arguments: "PATH",
    summary: "shows a variable",
    flags: {
      ...OUTPUT_FLAGS,
      item: flag.text("only this item's value"),
      out: flag.text("table, hcl, json, none or go-template (table; in a pipe json)"),
      ...TEMPLATE,
    },
    run: async (invocation) => (await variables()).getVariable(invocation),
  },
  {
    name: "var list",
    arguments: "[PREFIX]",
    summary: "lists variables",
    flags: {
      ...OUTPUT_FLAGS,
      ...PAGE_FLAGS,
      prefix: flag.text("only paths that start with this"),
      filter: flag.text("only rows that match this expression; fields start with VariableMetadata."),
      out: flag.text("table, terse, json or go-template (table; in a pipe json)"),
      ...TEMPLATE,
    },
    run: async (invocation) => (await variables()).listVariables(invocation),
  },
  {
    name: "var purge",
    arguments: "PATH",
    summary: "deletes a variable",
    flags: { "check-index": flag.number("only if it has this modify index") },
    run: async (invocation) => (await variables()).purgeVariable(invocation),
  },
  {
    name: "var lock",
    arguments: "PATH_OR_@FILE COMMAND [ARGUMENT...]",
    summary: "runs a command while it holds a variable's lock, and exits with its code",
    rawArguments: true,
    flags: {
      ...VERBOSE,
      ttl: flag.text("how long the lock outlasts its holder (15s)"),
      delay: flag.text("wait before a lost lock can be taken again (15s)"),
      shell: flag.switch("use /bin/sh -c (default true)"),
      "early-return": flag.switch("exit with 0 at once if somebody else holds the lock"),
      backoff: flag.duration("time between attempts to acquire the lock (1s)"),
      "max-retry": flag.number("retries when servers do not answer (5)"),
    },
    run: async (invocation) => (await import("../handlers/variables/variable-lock.js")).lockVariable(invocation),
  },
  {
    name: "var init",
    arguments: "[FILE]",
    summary: "writes an example of a variable",
    flags: { ...EXAMPLE_FLAGS, ...OUT_FILE },
    run: async (invocation) => (await examples()).writeExample(invocation, "var"),
  },
];
