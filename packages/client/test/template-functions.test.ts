import { describe, expect, test } from "@jest/globals";
import { CLUSTER_FUNCTIONS, evaluate, parseTemplate, PURE_FUNCTIONS } from "@steppe/template";

import type { Dependency } from "../src/servers/watched-queries.js";
import { clusterFunctions } from "../src/hooks/templates/template-functions.js";

const ANSWERS: Record<string, unknown> = {
  "/v1/var/nomad/jobs/web?namespace=default": {
    Namespace: "default",
    Path: "nomad/jobs/web",
    Items: { user: "me", password: 'se"cret' },
  },
  "/v1/vars?prefix=nomad&namespace=default": [
    { Namespace: "default", Path: "nomad/jobs/api" },
    { Namespace: "default", Path: "nomad/jobs/web" },
  ],
  "/v1/service/db?namespace=default": [
    { ServiceName: "db", Address: "10.0.0.1", Port: 5432, Tags: ["primary"] },
    { ServiceName: "db", Address: "10.0.0.2", Port: 5433, Tags: null },
  ],
  "/v1/service/db?namespace=default&choose=1%7Calloc": [
    { ServiceName: "db", Address: "10.0.0.2", Port: 5433, Tags: [] },
  ],
  "/v1/service/db?namespace=default&region=west": [{ ServiceName: "db", Address: "10.9.0.1", Port: 1, Tags: [] }],
  "/v1/service/db?namespace=default&health=passing": [{ Address: "", Port: 1 }],
  "/v1/service/db?namespace=default&region=west&choose=1%7Calloc&health=any": [{ Address: "", Port: 2 }],
  "/v1/service/db?namespace=default&health=passing&filter=%22primary%22%20in%20Tags": [
    { Address: "", Port: 3, Tags: ["primary"] },
  ],
  "/v1/service/local?namespace=default": [
    { NodeID: "own", Address: "172.26.64.2" },
    { NodeID: "other", Address: "172.26.64.3" },
    { NodeID: "other", Address: "10.0.0.2" },
  ],
  "/v1/service/local?namespace=default&choose=1%7Ck": [{ NodeID: "other", Address: "172.26.64.3" }],
  "/v1/service/local?namespace=default&choose=999999999%7Ck": [
    { NodeID: "other", Address: "172.26.64.3" },
    { NodeID: "own", Address: "172.26.64.2" },
    { NodeID: "other", Address: "10.0.0.2" },
  ],
  "/consul/v1/health/service/local?passing=true": ["own", "other"].map((Node, at) => ({
    Node: { ID: "of-a-server", Node, Address: `10.0.0.${at + 1}` },
    Service: { ID: "_nomad-task-1", Address: "127.0.0.1" },
    Checks: [],
  })),
  "/v1/services?namespace=default": [{ Namespace: "default", Services: [{ ServiceName: "db", Tags: ["primary"] }] }],
};

const required: Dependency[] = [];
const ofCluster = clusterFunctions({
  namespace: "default",
  nodeName: "n1",
  node: { ID: "own", HTTPAddr: "10.0.0.1:4646", Attributes: {} },
  env: { NOMAD_PORT_http: "8080", EMPTY: "" },
  fileOf: (file) => {
    throw new Error(`${file} is not there`);
  },
  nowMs: () => Date.UTC(2026, 10, 22, 12, 0, 5),
  read: ({ path }) => ANSWERS[path] ?? null,
  require: (dependency) => required.push(dependency),
});
const functions = { ...PURE_FUNCTIONS, ...ofCluster };

const render = (source: string): string =>
  evaluate(parseTemplate(source, { left: "", right: "" }), { functions, missingKeyFails: false });

describe("functions of a node agent", () => {
  test("are those that servers let jobs name", () =>
    expect(Object.keys(ofCluster).sort()).toEqual([...CLUSTER_FUNCTIONS].sort()));

  test.each([
    ['{{ env "NOMAD_PORT_http" }}{{ envOrDefault "X" "y" }}{{ env "X" }}', "8080y"],
    ['{{ timestamp }} {{ timestamp "unix" }}', `2026-11-22T12:00:05Z ${Date.UTC(2026, 10, 22, 12, 0, 5) / 1000}`],
  ])("%s", (source, expected) => expect(render(source)).toBe(expected));

  test("list no instance whose address is local to another node", () => {
    expect(render('{{ range nomadService "local" }}{{ .Address }};{{ end }}')).toBe("172.26.64.2;10.0.0.2;");
    expect(render('{{ range service "local" }}{{ .Node }};{{ end }}')).toBe("own;");
  });

  test("choose the next instance in place of one that is local to another node", () => {
    expect(render('{{ range nomadService 1 "k" "local" }}{{ .Address }};{{ end }}')).toBe("172.26.64.2;");
  });

  test("variables: as a map, by their keys, one by one, and as JSON", () => {
    expect(render('{{ with nomadVar "nomad/jobs/web" }}{{ .user }}:{{ .password }}{{ end }}')).toBe('me:se"cret');
    expect(render('{{ range nomadVar "nomad/jobs/web" }}{{ .Key }}={{ .Value }};{{ end }}')).toBe(
      'password=se"cret;user=me;',
    );
    expect(render('{{ range $k, $v := nomadVar "nomad/jobs/web" }}{{ $k }}={{ $v }};{{ end }}')).toBe(
      'password=se"cret;user=me;',
    );
    expect(render('{{ (nomadVar "nomad/jobs/web").Keys }} {{ nomadVar "nomad/jobs/web" | toJSON }}')).toBe(
      '[password user] {"password":"se\\"cret","user":"me"}',
    );
    expect(render('{{ nomadVarExists "nomad/jobs/web" }}{{ nomadVarExists "no" }}')).toBe("truefalse");
    expect(render('{{ range nomadVarList "nomad" }}{{ .Path }} {{ . }};{{ end }}')).toBe(
      "nomad/jobs/api nomad/jobs/api;nomad/jobs/web nomad/jobs/web;",
    );
  });

  test("a variable that does not exist is waited for", () => {
    required.length = 0;
    render('{{ with nomadVar "missing@prod" }}{{ .a }}{{ end }}');
    expect(required).toEqual([{ path: "/v1/var/missing?namespace=prod", label: "nomad.var.block(missing@prod)" }]);
  });

  test("a list without which a template is not to be written is waited for", () => {
    required.length = 0;
    expect(render('{{ range nomadVarList "none" }}{{ end }}{{ range nomadVarListSafe "nomad" }}{{ end }}')).toBe("");
    expect(required).toEqual([]);
    render('{{ range nomadVarListSafe "none" }}{{ end }}');
    expect(required).toMatchObject([{ label: "nomad.var.list(none@default)" }]);
  });

  test("the instances of a service by their health", () => {
    const portsOf = (args: string) => render(`{{ range nomadService ${args} }}{{ .Port }}{{ end }}`);
    expect(['"db|passing"', '1 "alloc" "db@west|any"', '"primary.db|passing"'].map(portsOf)).toEqual(["1", "2", "3"]);
    expect(() => portsOf('"db|healthy"')).toThrow('expected "passing" or "any" after "|", got "healthy"');
  });

  test("a service of another region", () => {
    expect(render('{{ range nomadService "db@west" }}{{ .Address }}{{ end }}')).toBe("10.9.0.1");
  });

  test("a service has all its fields in JSON, in the order of consul-template's", () => {
    expect(render('{{ with index (nomadService "db@west") 0 }}{{ toJSON . }}{{ end }}')).toMatch(
      /^\{"ID":.*"Name":"db","Node":.*"Address":"10\.9\.0\.1","Port":1,"Datacenter":.*"Tags":\[\]/,
    );
  });

  test("services: all, those with a tag, some of them, and their names", () => {
    expect(render('{{ range nomadService "db" }}{{ .Address }}:{{ .Port }} {{ end }}')).toBe(
      "10.0.0.1:5432 10.0.0.2:5433 ",
    );
    expect(render('{{ range nomadService "primary.db" }}{{ .Name }}{{ .Port }}{{ end }}')).toBe("db5432");
    expect(render('{{ range nomadService 1 "alloc" "db" }}{{ .Port }}{{ end }}')).toBe("5433");
    expect(render('{{ range nomadService "none" }}{{ else }}nobody{{ end }}')).toBe("nobody");
    expect(render("{{ range nomadServices }}{{ .Name }} {{ .Tags }}{{ end }}")).toBe("db [primary]");
  });

  test("what reads from Consul's peering or Vault says what to use instead", () => {
    expect(() => render("{{ range peerings }}{{ end }}")).toThrow("peering");
    expect(() => render('{{ with secret "a" }}{{ end }}')).toThrow("Vault");
    expect(render('{{ if false }}{{ secret "a/b" }}{{ end }}')).toBe("");
  });
});
