import { type Command, flag, OUTPUT_FLAGS } from "../command.js";

const FILE = flag.list("a Compose file, instead of COMPOSE_FILE or compose.yaml");
export const PROJECT_FLAGS = {
  file: flag.short("f", FILE),
  "project-name": flag.short("p", flag.text("the project's name")),
  "env-file": flag.list("a file of variables, instead of .env"),
  profile: flag.list("also the services of this profile"),
};
const always = (what: string) => flag.switch(`accepted for compatibility: ${what}`);
const COMMAND_FLAGS = {
  "no-tty": flag.short("T", flag.switch("use no terminal")),
  t: flag.switch("use a terminal (default: if there is one)"),
  i: flag.switch("forward stdin (default true)"),
  env: flag.short("e", flag.list("NAME=VALUE, or NAME of this shell: a variable")),
  user: flag.short("u", flag.text("the user")),
  workdir: flag.short("w", flag.text("the working directory")),
};
const services = () => import("../handlers/compose/services.js");
const releases = () => import("../handlers/compose/rollback.js");

export const composeCommands: readonly Command[] = [
  {
    name: "compose up",
    arguments: "[SERVICE...]",
    summary: "releases the project or some services, and waits until they are healthy",
    flags: {
      ...PROJECT_FLAGS,
      build: flag.switch("also build the services that have both `build` and `image`"),
      pull: flag.text("always: look for a newer image under each service's tag"),
      node: flag.text("the name or ID of the node for the project's storage"),
      allow: flag.list("a risk that a refusal has named, such as other-node"),
      "no-deps": flag.switch("not the services that the named ones depend on"),
      detach: always("it never follows the logs"),
      wait: always("it always waits"),
      "remove-orphans": always("it removes them unless you name services"),
    },
    waits: true,
    run: async (invocation) => (await services()).up(invocation),
  },
  {
    name: "compose ps",
    arguments: "[SERVICE...]",
    summary: "lists the copies of the services, with their images and nodes",
    flags: {
      ...PROJECT_FLAGS,
      ...OUTPUT_FLAGS,
      all: flag.short("a", flag.switch("also those that have ended")),
      quiet: flag.short("q", flag.switch("only the IDs of the allocations")),
      services: flag.switch("only the names of the services that have a copy"),
      status: flag.list("only copies in this state, such as running, restarting or exited"),
      format: flag.text("table, or json: one object in each line"),
    },
    run: async (invocation) => (await import("../handlers/compose/copies.js")).listCopies(invocation),
  },
  {
    name: "compose logs",
    arguments: "[SERVICE...]",
    summary: "prints the output of services",
    flags: {
      ...PROJECT_FLAGS,
      file: FILE,
      f: flag.switch("follow new output"),
      tail: flag.short("n", flag.text("the number of last lines of each service, or all")),
      since: flag.text("from this time, or this long ago"),
      until: flag.text("up to this time, or this long ago"),
      "no-log-prefix": flag.switch("only the text of each line"),
      timestamps: flag.short("t", always("each line has its time")),
    },
    run: async (invocation) => (await services()).logs(invocation),
  },
  {
    name: "compose exec",
    arguments: "SERVICE COMMAND [ARGUMENT...]",
    summary: "runs a command in a running service, and exits with its code",
    rawArguments: true,
    flags: { ...PROJECT_FLAGS, ...COMMAND_FLAGS, index: flag.number("which copy, from 1") },
    run: async (invocation) => (await services()).exec(invocation),
  },
  {
    name: "compose run",
    arguments: "SERVICE [COMMAND...]",
    summary: "runs a command in a new container of a service, and exits with its code",
    rawArguments: true,
    flags: {
      ...PROJECT_FLAGS,
      ...COMMAND_FLAGS,
      allow: flag.list("shared-data: write to storage beside the service that has it"),
      entrypoint: flag.text("the entrypoint, instead of the service's"),
      detach: flag.switch("only start it, and print its job's ID"),
      rm: always("the container is always removed"),
      "no-deps": always("it starts no other service"),
    },
    waits: true,
    run: async (invocation) => (await import("../handlers/compose/one-off.js")).runOneOff(invocation),
  },
  {
    name: "compose restart",
    arguments: "[SERVICE...]",
    summary: "restarts services, one copy after the other",
    flags: { ...PROJECT_FLAGS, "no-deps": always("it restarts only the named services") },
    waits: true,
    run: async (invocation) => (await services()).restart(invocation),
  },
  {
    name: "compose down",
    summary: "stops the project, and keeps its volumes",
    surplusAdvice: "it stops all services. `steppe job scale PROJECT SERVICE 0` stops one, until the next `up`",
    flags: { ...PROJECT_FLAGS, "remove-orphans": always("it stops all services") },
    waits: true,
    run: async (invocation) => (await services()).down(invocation),
  },
  {
    name: "compose releases",
    summary: "lists the releases, with their time, author and images",
    flags: { ...PROJECT_FLAGS, ...OUTPUT_FLAGS },
    run: async (invocation) => (await releases()).listReleases(invocation),
  },
  {
    name: "compose rollback",
    arguments: "[RELEASE]",
    summary: "returns to the release before, without running a migration",
    flags: {
      ...PROJECT_FLAGS,
      keep: flag.list("a service or a schedule that stays as it is"),
      allow: flag.list("a risk that a refusal has named, such as old-image"),
      "dry-run": flag.switch("only print what would change"),
    },
    waits: true,
    run: async (invocation) => (await releases()).rollBack(invocation),
  },
];
