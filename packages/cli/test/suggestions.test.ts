import { expect, test } from "@jest/globals";

import { CONNECTION_FLAGS } from "../src/command.js";
import { parseFlags } from "../src/flags.js";
import { ADVICE, EQUIVALENTS, VERBS } from "../src/foreign-commands.js";
import { DESTRUCTIVE, groupOf, hintFor } from "../src/suggestions.js";
import { byName, commands } from "../src/table.js";
import { call, wordsOf } from "./transcript.js";

function parsed(line: string) {
  const words = wordsOf(line);
  const count = [4, 3, 2, 1].find((length) => byName.has(words.slice(0, length).join(" ")))!;
  const command = byName.get(words.slice(0, count).join(" "))!;
  return { command, ...parseFlags(command, { ...CONNECTION_FLAGS, ...command.flags }, words.slice(count)) };
}

test.each([
  ["migrate swich web", "migrate switch"],
  ["migrate swich -all", "migrate switch"],
  ["monitor exprot", "monitor export"],
  ["job tag unst -name=v1 web", "job tag unset"],
  ["job stpo web", "job stop"],
  ["job stat web", "job status"],
  ["volume ls", "volume status"],
  ["volume rm data", "volume delete"],
  ["acl policy read web", "acl policy info"],
  ["acl policy create", "acl policy apply"],
  ["members", "server members"],
  ["catalog services", "service list"],
  ["intention match db", "intention list -service=NAME"],
  ["ps -a", "job status"],
  ["push app:1", "image push IMAGE"],
  ["images", "image list"],
  ["image ls", "image list"],
  ["container ls", "alloc status"],
  ["secret create db -", "var put"],
  ["service scale web=3", "job scale JOB COUNT"],
  ["get pods -A", "alloc status"],
  ["get deployments", "job status"],
  ["get ns", "namespace list"],
  ["get secret db", "var get"],
  ["describe node/a", "node status"],
  ["delete secret db", "var purge"],
  ["delete pod a", "alloc stop ALLOC"],
  ["create namespace shop", "namespace apply"],
  ["apply -f web.hcl", "job run FILE"],
  ["rollout undo deployment/web", "job revert JOB VERSION"],
  ["config use-context prod", "context use NAME"],
])("steppe %s suggests %s", async (line, meant) => {
  const { code, err } = await call(wordsOf(line), 80);
  expect([code, err]).toEqual([127, expect.stringContaining(`; did you mean \`steppe ${meant}\`?`)]);
});

test.each([
  ["kv get a", "Consul's own command line"],
  ["compose pull", "steppe compose up -pull always"],
  ["compose build", "`steppe compose up` builds"],
  ["compose push", "`steppe compose up` stores the images"],
  ["build .", "`docker build` and `steppe image push IMAGE`"],
  ["image pull app", "nodes pull the images"],
  ["compose stop web", "`steppe job scale PROJECT SERVICE 0` stops one service"],
  ["migrate web", "takes no arguments"],
  ["constructor", "`steppe help` lists them"],
  ["delete ingress web", "`steppe help` lists them"],
  ["job status -n shop", "did you mean -namespace?"],
  ["job status -A", "did you mean -namespace='*'?"],
  ["node status -o json", "did you mean -json?"],
  ["intention list -http-addr=a:8500", "did you mean -address?"],
  ["job run -dry-run web.hcl", "did you mean `steppe job plan`?"],
  ["job stop -dry-run web", "this command has no dry run"],
  ["namespace delete -yes shop", "this command asks no question"],
  ["compose exec -d web ls", "`steppe compose run -d` runs a command in the background"],
  ["compose run -v ./a:/a web", "pass a file on stdin, or write the mount"],
  ["compose run --name once web", "gets a name of its own"],
  ["compose -p shop run -p 8080:80 web", "publishes no port: `steppe port-forward`"],
  ["compose run --build web", "it uses the released image"],
  ["compose ps --filter status=running", "use -status"],
  ["compose down -t 5", "write `stop_grace_period`"],
  ["compose up --exit-code-from tests", "`steppe compose run SERVICE` exits with"],
  ["compose --project-directory=app up", "Name that with -file"],
  ["compose --project-directory app up", "Name that with -file"],
  ["compose --progress plain up", 'unknown flag "-progress": leave it out'],
  ["compose up --force-recreate", "leave it out, because `up` replaces each service"],
  ["compose up --pull missing", "that is the default"],
  ["compose down worker", "`steppe job scale PROJECT SERVICE 0` stops one"],
  ["registry login --password=hunter2 example.com", 'unknown flag "--password": give the password on stdin'],
  ["job status -x", 'unknown flag "-x"; '],
])("steppe %s says %s", async (line, text) => {
  expect((await call(wordsOf(line), 80)).err).toContain(text);
});

test("every equivalent is a command line that parses, and hides no command", () => {
  for (const line of Object.values(EQUIVALENTS))
    if (groupOf(wordsOf(line)).join(" ") !== line) expect(() => parsed(line)).not.toThrow();
  expect(Object.keys({ ...EQUIVALENTS, ...ADVICE }).filter((words) => byName.has(words))).toEqual([]);
});

test("a harmless word never gets a destructive suggestion, in any group", () => {
  const lastWords = commands.map(({ name }) => name.split(" ").at(-1)!);
  const harmless = [...lastWords, ...VERBS.list, ...VERBS.show, ...VERBS.write, "top", "stats", "tail", "reregister"];
  const groups = new Set(commands.map(({ name }) => name.split(" ").slice(0, -1).join(" ")));
  const lines = [...groups].flatMap((group) =>
    [...new Set(harmless)].filter((word) => !DESTRUCTIVE.has(word)).map((word) => `${group} ${word}`.trim()),
  );
  const isDestructive = (hint = ""): boolean => hint.split(/[ `]/).some((word) => DESTRUCTIVE.has(word));
  expect(lines.filter((line) => !byName.has(line) && isDestructive(hintFor(wordsOf(line))))).toEqual([]);
});

test("the other programs' spellings work", () => {
  expect(parsed("compose ps -aq").flags.names).toEqual(["all", "quiet"]);
  expect(parsed("compose logs -tf").flags.names).toEqual(["timestamps", "f"]);
  for (const noun of ["job", "node", "alloc", "volume", "plugin"])
    expect(parsed(`${noun} list`).command.name).toBe(`${noun} status`);
  for (const { name } of commands.filter(({ flags }) => flags?.["yes"] && !flags["y"]))
    expect([name, parsed(`${name} -y`).flags.switch("yes")]).toEqual([name, true]);
  expect(parsed("operator api -dry-run jobs").flags.switch("dryrun")).toBe(true);
  expect(parsed("exec -it abc -- ls -l").args).toEqual(["abc", "ls", "-l"]);
  const docker = parsed("logs --follow --tail 100 abc");
  expect([docker.flags.switch("f"), docker.flags.number("n"), docker.args]).toEqual([true, 100, ["abc"]]);
  // In Nomad, -tail is a switch, and an allocation's ID may consist of digits.
  for (const line of ["logs -tail 100", "logs --tail 12345678"]) expect(parsed(line).args).toHaveLength(1);
});
