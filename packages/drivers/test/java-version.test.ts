import { expect, test } from "@jest/globals";

import { parseJavaVersion } from "../src/process/java-driver.js";

test.each([
  "",
  'Picked up JAVA_TOOL_OPTIONS: -Dname="a b"\n',
  "NOTE: Picked up JDK_JAVA_OPTIONS: -Xverify:none\nOpenJDK 64-Bit Server VM warning: Options -Xverify:none and\n",
])("Java's version is found after %j", (notes) => {
  const [runtime, machine] = ["OpenJDK Runtime Environment Temurin-25.0.3+9", "OpenJDK 64-Bit Server VM"];
  const output = `${notes}openjdk version "25.0.3" 2026-04-21 LTS\n${runtime}\n${machine}\n`;
  expect(parseJavaVersion(output)).toEqual({ version: "25.0.3", runtime, machine });
});
