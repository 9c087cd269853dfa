import { expect, test } from "@jest/globals";

import { parseJobFile } from "../src/index.js";

const groupOf = (body: string) =>
  parseJobFile(`job "j" {\ngroup "g" {\n${body}\n}\n}`, { filename: "j.hcl", canonicalize: true }).TaskGroups[0];
const configOf = (body: string) => groupOf(`task "t" {\nconfig {\n${body}\n}\n}`).Tasks[0].Config;

test("an object in a driver's configuration is a list of one object, as a block is", () => {
  const body = 'env = { A = { b = 1 } }\nlist = [{ a = 1 }]\nnone = null\nmount {\nbind_options = { a = "b" }\n}';
  expect(configOf(body)).toEqual({ env: [{ A: { b: 1 } }], list: [{ a: 1 }], mount: [{ bind_options: [{ a: "b" }] }] });
});

test("a line of spaces in an indented heredoc keeps them", () => {
  expect(configOf("a = <<-END\n    a\n      \n  \n     b\n  END")).toEqual({ a: "a\n      \n  \n b\n" });
});

test("convert takes a type", () => {
  expect(configOf('a = convert(["1"], list(number))\nb = convert(2, string)')).toEqual({ a: [1], b: "2" });
  expect(() => configOf('a = convert("x", number)')).toThrow("Cannot convert the value");
  expect(() => configOf("a = convert(1)")).toThrow("Expected convert(value, type)");
});

test("the protocol of an ingress listener is tcp by default", () => {
  const { Services } = groupOf("service {\nconnect {\ngateway {\ningress {\nlistener {\nport = 80\n}\n}\n}\n}\n}");
  expect(Services[0].Connect.Gateway.Ingress.Listeners).toMatchObject([{ Protocol: "tcp" }]);
});
