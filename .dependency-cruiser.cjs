/* Which package may import which. docs/architecture.md has a line about each. */
const MAY_IMPORT = {
  shared: "",
  "job-logs": "shared",
  probes: "shared",
  sidecar: "shared",
  template: "shared",
  "raft-ts": "",
  storage: "raft-ts shared",
  structs: "shared",
  state: "structs shared",
  scheduler: "state structs shared",
  api: "structs shared",
  hcl: "structs shared",
  job: "structs",
  compose: "hcl structs shared",
  peers: "shared raft-ts storage state api",
  pipeline: "shared structs state api peers",
  access: "shared structs state api hcl peers pipeline",
  "server-context": "structs api peers pipeline access shared state",
  backup: "access api peers pipeline server-context shared state structs",
  leader: "shared structs state scheduler api peers pipeline access server-context backup compose",
  // Three APIs on one state stand side by side: none knows of another.
  nomad: "shared structs state scheduler api hcl template peers pipeline access server-context leader backup job-logs",
  linux: "shared",
  drivers: "shared structs linux job-logs",
  client: "linux drivers api structs shared probes sidecar template job-logs",
  ui: "api structs hcl shared job-logs",
  controller: "drivers shared structs state api pipeline access server-context leader",
  consul: "shared structs state api hcl probes peers pipeline access server-context leader backup",
  agent:
    "shared raft-ts storage structs state scheduler api linux drivers client hcl peers pipeline probes access server-context leader nomad consul controller template ui backup",
  testing: "agent api structs shared",
  migrate: "shared structs",
  cli: "api agent controller peers shared structs hcl job compose template migrate job-logs",
  sim: "shared raft-ts storage structs state scheduler peers pipeline access server-context leader api nomad consul drivers client backup compose",
};

const arrows = Object.entries(MAY_IMPORT).map(([name, allowed]) => ({
  name: `${name}-arrows`,
  severity: "error",
  comment: `${name} may import only: ${allowed || "nothing"}`,
  from: { path: `^packages/${name}/src` },
  to: { path: "^packages/", pathNot: `^packages/(${`${name} ${allowed}`.trim().replaceAll(" ", "|")})/` },
}));

module.exports = {
  forbidden: [
    ...arrows,
    { name: "no-circular", severity: "error", from: {}, to: { circular: true } },
    {
      name: "pure-packages",
      severity: "error",
      comment: "raft-ts, state and scheduler are deterministic: no Node built-ins",
      from: { path: "^packages/(raft-ts|state|scheduler)/src" },
      to: { dependencyTypes: ["core"] },
    },
    {
      name: "hooks-stand-alone",
      severity: "error",
      comment: "Only hook-list.ts imports a hook. Runners and other hooks use the interfaces of hooks/hook.ts",
      from: { path: "^packages/client/src/(hooks/[^/]+/|[^/]+/|[^/]+$)", pathNot: "/hook-list\\.ts$" },
      to: { path: "^packages/client/src/hooks/[^/]+/", pathNot: "^packages/client/src/$1[^/]+$" },
    },
    {
      name: "model-stands-alone",
      severity: "error",
      comment: "The simulator's model of what users asked for is an oracle, so it shares no code with the product",
      from: { path: "^packages/sim/src/product/model/" },
      to: { pathNot: "^packages/(sim/src/product/model|shared)/" },
    },
    { name: "no-utils", severity: "error", from: {}, to: { path: "packages/[^/]+/src/.*(utils?|helpers?)(/|\\.ts$)" } },
    { name: "resolvable", severity: "error", from: { path: "^packages/[^/]+/src" }, to: { couldNotResolve: true } },
  ],
  options: {
    doNotFollow: { path: "node_modules|/dist/" },
    includeOnly: "^packages/[^/]+/src|^packages/[^/]+/dist",
    exclude: "/test/|/bench/",
    tsConfig: { fileName: "tsconfig.base.json" },
    tsPreCompilationDeps: true,
    enhancedResolveOptions: { exportsFields: ["exports"], conditionNames: ["types", "import", "node", "default"] },
  },
};
