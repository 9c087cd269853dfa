import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect } from "@jest/globals";
import { loadProject } from "@steppe/compose";

import { differences, PROGRAM, referenceModel } from "../../../scripts/compose/reference.mjs";
import { missingPrograms, unlessMissing } from "../../support/prerequisite.js";

const { test } = unlessMissing(missingPrograms(PROGRAM));
const directory = fileURLToPath(new URL("../../support/peers/compose-model", import.meta.url));
const environment = { HOME: "/home/user", SET: "set", EMPTY: "", COMPOSE_PROFILES: "on" };

for (const name of ["scalars.yaml", "forms.yaml"]) {
  test(`the model of ${name} is that of Docker Compose`, () => {
    const file = join(directory, name);
    const { project, problems } = loadProject({ content: readFileSync(file), file, directory, environment });
    const { model, error } = referenceModel(file, environment);
    expect({ error, problems }).toEqual({ problems: [] });
    expect(Object.keys(model.services)).toHaveLength(4);
    expect(differences(project, model)).toEqual([]);
  });
}

for (const more of [[], ["deploy/production.yaml"]]) {
  test(`a project with include, extends and ${more.length} further files is that of Docker Compose`, () => {
    const files = ["compose.yaml", ...more].map((name) => join(directory, "several", name));
    const [first, ...overrides] = files.map((file) => ({ content: readFileSync(file), file }));
    const { project, problems } = loadProject({
      ...first,
      overrides,
      directory: join(directory, "several"),
      environment,
    });
    const { model, error } = referenceModel(files[0], environment, files.slice(1));
    expect({ error, problems }).toEqual({ problems: [] });
    expect(differences(project, model)).toEqual([]);
  });
}
