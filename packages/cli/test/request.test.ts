import { expect, test } from "@jest/globals";
import { endpointEntries } from "@steppe/api";

import { byId, route } from "../src/request.js";
import { ROUTES } from "../src/routes.js";

test("the generated routes are those of the endpoint table", () => {
  const routes = endpointEntries.map(([name, { method, path }]) => [name, [method, path]]);
  expect(ROUTES).toEqual(Object.fromEntries(routes));
});

test("no path parameter has the name of a request's option", () => {
  const clashes = endpointEntries.filter(([, { path }]) => /:(query|body|signal|timeoutMs|raw|headers)\b/.test(path));
  expect(clashes).toEqual([]);
});

test("parameters are escaped, and only a variable's path keeps its slashes", () => {
  expect(route("getJob", { id: "web/summary" })).toEqual({ method: "GET", path: "/v1/job/web%2Fsummary" });
  expect(route("untagJobVersion", { id: "a b", name: "$&?" }).path).toBe("/v1/job/a%20b/versions/%24%26%3F/tag");
  expect(route("putVariable", { path: "a/b%2Fc#" })).toEqual({ method: "PUT", path: "/v1/var/a/b%252Fc%23" });
});

test("a request about an object goes to its namespace", () => {
  expect(byId({ ID: "web", Namespace: "shop" }, { all: true })).toEqual({
    id: "web",
    query: { namespace: "shop", all: true },
  });
});
