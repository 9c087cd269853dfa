import { expect, test } from "@jest/globals";

import { registryHostOf, registryLoginPath } from "../src/index.js";

test.each([
  ["postgres:15", "docker_io"],
  ["team/app", "docker_io"],
  ["index.docker.io/team/app", "docker_io"],
  ["GHCR.io/team/app@sha256:00", "ghcr_io"],
  ["localhost/app", "localhost"],
  ["Other/app", "other"],
  ["a.example.com:5000/app", "a_example_com~5000"],
  ["a_example.com/app", undefined],
])("%s is pulled with the login %s", (image, name) => {
  expect(registryLoginPath(registryHostOf(image))).toBe(name && `nomad/registries/${name}`);
});
