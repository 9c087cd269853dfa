import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

/** What people ask, by the page that answers. They search for the words in brackets, and must find the answer. */
const QUESTIONS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  "README.md": {
    "Is there something that it [cannot do]?": "has no service mesh",
    "Does it run on my [Mac]?": "Linux only",
    "Is it ready for [production]?": "version 0.1",
  },
  "docs/install.md": {
    "How do I [install] it on a [server]?": "dpkg -i",
    "May I [restart] the [agent] without killing [jobs]?": "KillMode=process",
  },
  "docs/jobs.md": {
    "How do I [run] a [container]?": 'driver = "docker"',
    "How do I [write] a [job file]?": "steppe job init",
    "How do I [reach] my service [from outside]?": "NOMAD_ADDR_http",
    "How does my [task] [read] a [secret]?": "nomadVar",
  },
  "docs/tutorial.md": {
    "Where are my [logs]?": "steppe alloc logs",
    "How do I [undo] a [change]?": "steppe job revert",
  },
  "docs/on-call.md": {
    "[My job is pending]. Why?": "steppe job why",
    "[No cluster leader]: what now?": "/v1/status/peers",
    "[Two of three servers] are [gone]": '"address": "10.0.0.1:4647"',
    "[The certificate has expired]": "Move the old files away",
    "The [admin] [token is lost]": "acl-bootstrap-reset",
    "[A node is down]: when are its jobs moved?": "10 to 30 seconds",
    "Which [metrics] [should wake] me?": "nomad_raft_isLeader",
  },
  "docs/cluster.md": { "A [server] [died]. How do I [replace] it?": "an empty `/var/lib/steppe`" },
  "docs/backup.md": { "How do I [restore] last night's [backup]?": "steppe operator snapshot restore" },
  "CONTRIBUTING.md": {
    "How do I run [one test]?": "npm test -- packages/",
    "How long does npm test [take]; does it need [root], a [browser], an [engine]?": "minutes",
    "What [must pass] before I [send] a change?": "npm run check",
    "How do I [send] a [change]?": "pull request",
    "Where do I [add] an [endpoint] or a [command]?": "api/src/endpoints/AREA.ts",
    "How do I write the [reference pages] again?": "npm run generate",
    "How do I [repeat] a [failed] [simulation]?": "--replay",
    "May the [data format] or the [API] change?": "continue to work",
  },
  "packages/testing/README.md": { "How do I [test] against a [whole cluster]?": "createCluster(" },
  "docs/architecture.md": { "Which [package] may [import] which?": "only packages above it" },
};

const rows = Object.entries(QUESTIONS).flatMap(([page, answers]) =>
  Object.entries(answers).map(([question, answer]) => ({ page, question, answer })),
);

test.each(rows)("$page answers: $question", ({ page, question, answer }) => {
  const words = question.toLowerCase().match(/(?<=\[)[^\]]+/g) ?? [question];
  const sections = read(page).split(/^## /m);
  // The title of the page counts for each of its sections.
  const [title] = read(page).split("\n");
  const found = sections.filter((text) => words.every((word) => `${title} ${text}`.toLowerCase().includes(word)));
  expect(found.join("\n")).toContain(answer);
  if (page !== "README.md") expect(read("README.md")).toContain(`](${page})`);
});
