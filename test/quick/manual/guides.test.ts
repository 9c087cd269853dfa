import { readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, test } from "@jest/globals";

import { manualPages, PAGES, ROOT, stepsOf } from "../../support/manual/blocks.js";

const GUIDES = [...PAGES.guides, ...PAGES.compose, ...PAGES.daily, ...PAGES.data, ...PAGES.images, ...PAGES.wireguard];

test("every guide is in a list that is typed on a secured cluster", () => {
  expect([...GUIDES].sort()).toEqual(manualPages().filter((page) => page.startsWith("docs/guides/")));
});

test.each(GUIDES)("%s: every block is typed, saved or compared, or says why it is not", (page) => {
  const text = readFileSync(join(ROOT, page), "utf8");
  const blockCount = (text.match(/^ *(```|~~~)/gm) ?? []).length / 2;
  const withReason = text.match(/^<!-- not run: \S.{10,} -->\n\n```/gm) ?? [];
  const steps = stepsOf(page);
  const outputs = steps.filter(({ output }) => output !== "");
  expect(steps.length + outputs.length + withReason.length).toBe(blockCount);
});

test.each(PAGES.guides)("%s changes no machine's configuration", (page) => {
  expect(stepsOf(page).filter(({ lines }) => /systemctl|\/etc\/steppe/.test(lines))).toEqual([]);
});
