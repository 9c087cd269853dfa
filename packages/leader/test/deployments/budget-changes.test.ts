import { expect, test } from "@jest/globals";
import type { Allocation, Deployment, Job } from "@steppe/structs";

import { changesBudget } from "../../src/deployments/deployment-progress.js";

test.each([
  ["system", "", true],
  ["system", "d1", false],
  ["service", "", false],
])("a new allocation of a %s job in the deployment %j lets that look again: %s", (Type, DeploymentID, expected) => {
  const placed = { DeploymentID } as Allocation;
  expect(changesBudget({ ID: "d1" } as Deployment, { Type } as Job, undefined, placed)).toBe(expected);
});
