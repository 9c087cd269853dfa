import { expect, test } from "@jest/globals";

import { configurationWarnings } from "../../src/configuration/warnings.js";

test("a size that cannot be read is warned of, because the default applies instead", () => {
  const warnings = (size) => configurationWarnings({ client: { artifact: { http_max_size: size } } });
  expect(warnings("10 GB")).toEqual([]);
  expect(warnings("10 gigs")).toEqual([
    'client.artifact.http_max_size has no effect: write a value like its default, "100GiB"',
  ]);
});
