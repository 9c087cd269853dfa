import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";
import { formatHcl } from "@steppe/hcl";

import { blocksOf, manualPages, missingLines, PAGES, ROOT } from "../../support/manual/blocks.js";

const NOT_SOURCE = /^(\.|node_modules$|dist|data$|coverage$)/;

function filesIn(directory: string): string[] {
  return readdirSync(join(ROOT, directory), { withFileTypes: true }).flatMap((entry) => {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return NOT_SOURCE.test(entry.name) ? [] : filesIn(path);
    return [path];
  });
}

const repository = filesIn(".");
const files = repository.filter((file) => file.endsWith(".md"));
const manual = ["README.md", ...manualPages()];
const prose = (file: string): string => readFileSync(join(ROOT, file), "utf8").replaceAll(/^ *```[^]*?^ *```$/gm, "");

const anchorOf = (title: string): string =>
  title
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");

/** The anchors of the headings, as GitHub makes them. */
function anchorsOf(file: string): string[] {
  const anchors = [...prose(file).matchAll(/^#+ (.+)$/gm)].map(([, title = ""]) => anchorOf(title));
  return anchors.map((anchor, nth) => {
    const earlier = anchors.slice(0, nth).filter((other) => other === anchor).length;
    return earlier === 0 ? anchor : `${anchor}-${earlier}`;
  });
}

interface Link {
  readonly path: string;
  readonly anchor: string | undefined;
}

const isBroken = ({ path, anchor }: Link): boolean =>
  !existsSync(join(ROOT, path)) || (anchor !== undefined && !anchorsOf(path).includes(anchor));

/** The links into the repository, each as a path from its root and an anchor. */
function linksOf(file: string): Link[] {
  const text = prose(file).replaceAll(/`[^`\n]*`/g, "code");
  return [...text.matchAll(/\]\((?![a-z]+:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, target = "", anchor]) => ({
    path: target === "" ? file : join(dirname(file), target),
    anchor,
  }));
}

test.each(files)("%s: every link leads to a file and a heading", (file) => {
  expect(linksOf(file).filter(isBroken)).toEqual([]);
});

test("the manual's index lists every page, with what it answers", () => {
  const entries = prose("docs/README.md").matchAll(/^- \[.+?\]\((.+?)\): \S/gm);
  const listed = new Set([...entries].map(([, path = ""]) => join("docs", path)));
  expect(manualPages().filter((page) => page !== "docs/README.md" && !listed.has(page))).toEqual([]);
});

/** Matches a page's path, alone or with a heading: `PATH#anchor`, `PATH, "Title"` or `"Title" in PATH`. */
const MENTION = /(?:"([^"\n]+)" in )?(?<![\w/])(docs\/[\w/-]+\.md)(?:#([\w-]+)|, "([^"\n]+)")?/g;

test("every page and heading that the product, its scripts and its samples name exists", () => {
  const sources = repository.filter((file) => /^(packages\/[^/]+\/(src|bin)|scripts|cluster)\//.test(file));
  const mentions = sources.flatMap((file) =>
    [...readFileSync(join(ROOT, file), "utf8").matchAll(MENTION)].map(([, before, path = "", anchor, after]) => {
      const title = before ?? after;
      return { file, path, anchor: title === undefined ? anchor : anchorOf(title) };
    }),
  );
  expect(mentions.some(({ anchor }) => anchor !== undefined)).toBe(true);
  expect(mentions.filter(isBroken)).toEqual([]);
});

test.each(Object.values(PAGES).flat())("%s: its test can type every command", (page) => {
  const commands = blocksOf(page).filter(({ language }) => ["sh", "console", "bash", "shell"].includes(language));
  const skipped = commands.filter(({ language, lines, marks, on }) => {
    if (marks.includes("not run")) return false;
    // These two show a placeholder for a token, and a login at an identity provider (see test/cluster/access).
    if (/operating\/(security|cluster)\.md/.test(page) && /SECRET_ID|auth-method/.test(lines)) return false;
    if (PAGES.guides.includes(page)) return language !== "sh";
    return (
      language !== "sh" ||
      on.length > 0 !== [...PAGES.machines, ...PAGES.joining, ...PAGES.regions, ...PAGES.wireguard].includes(page)
    );
  });
  expect(skipped.map(({ lines }) => lines)).toEqual([]);
});

test.each(manual)("%s: its HCL parses", (page) => {
  for (const { language, lines } of blocksOf(page))
    if (language === "hcl") expect(() => formatHcl(lines, page)).not.toThrow();
});

test("expected output may differ in the commit, but not in the version", () => {
  for (const build of ["0.2.0", "0.2.0+01234567", "0.2.0+ad01b7e3.dirty"])
    expect(missingLines("0.2.0+3f9c1a7e  dc1", `${build} dc1`)).toEqual([]);
  expect(missingLines("0.2.0+3f9c1a7e", "0.1.0+3f9c1a7e")).toHaveLength(1);
});

test("expected output may differ in IDs and times, but not in values", () => {
  const expected = "5b0d2c81  web  ready  3s ago\nStatus = ... running\n";
  expect(missingLines(expected, "Status = still running\n01234567 web ready 12s ago")).toEqual([]);
  expect(missingLines(expected, "Status = dead\n01234567 web down 12s ago")).toHaveLength(2);
  expect(missingLines("ok\nok\n", "ok")).toEqual(["ok"]);
});
