import { expect, test } from "@jest/globals";

import { imagePullOf, pullFailureOf } from "../../src/allocations/image-pulls.js";

/** A cluster without registry logins. */
const context = { state: { get: () => undefined } };
const pullOf = (Config: object, Driver = "docker") =>
  imagePullOf(context, "shop", { Driver, Config: { image: "app:1", ...Config } });

test.each([
  [{}, { Image: "app:1", Policy: "missing", IsOwnLogin: false, Driver: "docker", Namespace: "shop" }],
  [{ force_pull: true }, { Policy: "always" }],
  [{ auth: [{ username: "u", password: "p" }] }, { Login: { Username: "u", Password: "p" }, IsOwnLogin: true }],
  [{ auth: { username: "u", password: 123 } }, { Login: { Username: "u", Password: "123" } }],
])("a task with %j has its image pulled with %j", (config, expected) => {
  expect(pullOf(config)).toMatchObject(expected);
});

test.each([
  [{ auth_soft_fail: true }, "docker", { auth_soft_fail: "true" }],
  [{ image_pull_timeout: "1h" }, "docker", { image_pull_timeout: "1h" }],
  [{ image_pull_timeout: 5e9 }, "docker", { image_pull_timeout: "5000000000ns" }],
  [{ image_pull_timeout: "${LIMIT}" }, "docker", {}],
  [
    { socket: "apps", arch: "arm64", auth: [{ tls_verify: false }] },
    "podman",
    { socket: "apps", arch: "arm64", tls_verify: "false" },
  ],
])("of %j, %s gets the settings %j", (config, driver, expected) => {
  expect(pullOf(config, driver).Config).toEqual(expected);
});

test.each([
  [{ load: "app.tar" }, "docker"],
  [{ auth: [{ password: "${PASSWORD}" }] }, "docker"],
  [{ image: "oci-archive:app.tar" }, "podman"],
  [{ socket: "${SOCKET}" }, "podman"],
  [{}, "qemu"],
])("a task with %j and the driver %s gets its image itself", (config, driver) => {
  expect(pullOf(config, driver)).toBeUndefined();
});

test("a forced pull has failed if the node has only fallen back on its own image", () => {
  const outcomes = ["denied", ""].map((Warning) => pullFailureOf({ Status: "present", Image: { Warning } }));
  expect(outcomes).toEqual(["denied", undefined]);
});
