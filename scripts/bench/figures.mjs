// What is measured: each figure's words, its unit, and its target on a machine with two cores.
// The reports print figures in this order. `lower` marks figures where less is better.

/**
 * @typedef {{ section: string, label: string, unit: string, target?: number, lower?: boolean }} Figure
 * @type {Record<string, Figure>}
 */
export const FIGURES = {};

function section(title, rows) {
  for (const [id, label, unit, target, lower = false] of rows)
    FIGURES[id] = { section: title, label, unit, target, lower };
}

section("Reads of one job, 3 servers, 64 connections (anchor: bare node:http, same body)", [
  ["read.leader", "leader, default", "/s", 30_000],
  ["read.stale", "follower, stale", "/s", 30_000],
  ["read.forwarded", "follower, forwarded to the leader", "/s", 12_000],
  ["read.consistent", "follower, consistent", "/s", 20_000],
  ["read.region", "from another region, 32 connections", "/s", 7_500],
]);

const listed = [
  [100, undefined, undefined],
  [1_000, 3_000, 8_000],
  [10_000, 250, 3_000],
];
section(
  "Lists, leader, 16 connections (anchor: bare node:http, same body)",
  listed.flatMap(([jobs, plain, gzip]) => {
    const name = jobs.toLocaleString("en-US");
    const share = jobs === 1_000 ? 2 : 4;
    const written =
      jobs === 100
        ? []
        : [
            [`list.${jobs}.plain.written`, `${name} jobs, 10 written a second`, "/s", plain && plain / share],
            [`list.${jobs}.gzip.written`, `${name} jobs, 10 written a second, gzip`, "/s", gzip && gzip / share],
            [`list.${jobs}.hold`, "  longest hold of the event loop", "ms", 50, true],
          ];
    return [
      [`list.${jobs}.plain`, `${name} jobs`, "/s", plain],
      [`list.${jobs}.gzip`, `${name} jobs, gzip`, "/s", gzip],
      ...written,
    ];
  }),
);
section("Pages and filters over 10,000 jobs, leader", [
  ["pages", "walk by pages of 100, 1 connection", "ms", 250, true],
  ["filter.new", "regular expression, each one new, 16 c.", "/s", 150],
  ["filter.repeated", "the same again, jobs unchanged, 16 c.", "/s", 1_000],
]);
section("Job registrations (anchor: bare synced LevelDB appends, as many writers)", [
  ...[1, 16, 64, 256].map((writers) => [
    `register.1.${writers}`,
    `1 server, ${writers} writer${writers === 1 ? "" : "s"}`,
    "/s",
  ]),
  ["register.3.1", "3 servers, 1 writer", "/s", 500],
  ["register.3.16", "3 servers, 16 writers", "/s", 2_000],
  ["register.3.64", "3 servers, 64 writers", "/s", 3_000],
  ["register.3.256", "3 servers, 256 writers", "/s", 3_500],
  ["register.evaluated", "evaluations done after the last answer", "ms", 1_000, true],
]);
section("Raft alone: 3 processes, entries of 1 KB (anchor: bare synced LevelDB appends, as many writers)", [
  ["raft.1", "1 writer", "/s"],
  ["raft.16", "16 writers", "/s", 2_750],
  ["raft.64", "64 writers", "/s", 5_250],
  ["raft.256", "256 writers", "/s", 7_900],
]);
section("Blocking queries: one write wakes all (anchor: bare node:http, as many)", [
  ["watch.list.1000", "1,000 watchers of the list, last answer", "ms", undefined, true],
  ["watch.list.5000", "5,000 watchers of the list, last answer", "ms", 200, true],
  ["watch.job.1000", "1,000 watchers of one job, last answer", "ms", undefined, true],
  ["watch.job.5000", "5,000 watchers of one job, last answer", "ms", 150, true],
  ["watch.other", "woken by a write to another job", "", 0, true],
]);
section(
  "Keys of the Consul-compatible API, leader of 3 servers (anchor of PUT: bare synced LevelDB appends, as many writers)",
  [
    ["64", "64 B"],
    ["1024", "1 KB"],
    ["65536", "64 KB"],
  ].flatMap(([bytes, size]) =>
    [1, 16, 64, 256].flatMap((clients) => {
      const by = `${size}, ${clients} client${clients === 1 ? "" : "s"}`;
      return [
        [`kv.put.${bytes}.${clients}`, `PUT, ${by}`, "/s"],
        ...["default", "consistent", "stale"].map((mode) => [
          `kv.get.${mode}.${bytes}.${clients}`,
          `GET, ${mode}, ${by}`,
          "/s",
        ]),
      ];
    }),
  ),
);
section(
  "Watchers of keys (anchor: a bare node:http with as many held connections)",
  [1000, 5000].flatMap((count) => {
    const many = count.toLocaleString("en-US");
    return [
      [`kv.watch.other.${count}`, `${many}, each of its own key, woken by another key`, "", 0, true],
      [`kv.watch.prefix.${count}`, `${many} of one prefix, last answer`, "ms", 300, true],
    ];
  }),
);
section("Placements (the cost of one must not grow with the number of nodes)", [
  ["place.alone.500", "scheduler alone, one of 10,000, 500 nodes", "us", 267, true],
  ["place.alone.5000", "scheduler alone, one of 10,000, 5,000 nodes", "us", 267, true],
  ["place.alone.10000", "scheduler alone, one of 10,000, 10,000 nodes", "us", 267, true],
  ["place.one", "through the log: one job of 10,000, 5,000 nodes", "/s", 3_750],
  ["place.many", "through the log: 1,000 jobs of 10, 5,000 nodes", "/s", 3_750],
  ["place.hold", "longest hold of the server's event loop meanwhile", "ms", 50, true],
  ["place.memory", "memory of the server, 20,000 allocations, 5,000 nodes", "MiB", undefined, true],
  ["place.agent.placed", "-dev agent: one job of 2,000 tasks placed", "ms", 700, true],
  ["place.agent.running", "-dev agent: all 2,000 running", "ms", 4_000, true],
]);
section("A new job, from its registration to its placement (a backlog must not double the time)", [
  ["backlog.idle", "on an idle server", "ms", undefined, true],
  ["backlog.blocked", "beside 100,000 blocked jobs", "ms", undefined, true],
]);
section("kill -9 of the leader of 3 servers, default settings", [
  ["failover.median", "no write answered for, median", "ms", 600, true],
  ["failover.worst", "no write answered for, worst", "ms", 1_000, true],
  ["failover.stale", "stale reads that failed meanwhile", "", 0, true],
]);
for (const role of ["leader", "follower"])
  section(`The machine of a ${role} loses its power, default settings`, [
    [`dead.${role}.calls`, "calls fail or wait for", "ms", 10_000, true],
    [`dead.${role}.steppe`, "all copies run again after", "ms", 35_000, true],
    [`dead.${role}.swarm`, "  the same with Docker Swarm", "ms", undefined, true],
  ]);
export const INGRESS_CASES = [
  { id: "one", label: "1 domain", configured: 1, called: 1 },
  { id: "many", label: "250 domains, calls to one", configured: 250, called: 1 },
  { id: "all", label: "250 domains, calls to each in turn", configured: 250, called: 250 },
];
for (const { id, label } of INGRESS_CASES)
  for (const [kind, target] of Object.entries({ kept: 90, new: 80 }))
    section(`The ingress with ${label}, on ${kind} connections`, [
      [`ingress.${id}.${kind}.rate`, "requests", "/s"],
      [`ingress.${id}.${kind}.caddy`, "  of a plain Caddy's", "%", target],
      [`ingress.${id}.${kind}.traefik`, "  of a plain Traefik's", "%"],
      [`ingress.${id}.${kind}.steppe.p99`, "99% take at most", "ms", undefined, true],
      [`ingress.${id}.${kind}.caddy.p99`, "  the same with Caddy", "ms", undefined, true],
      [`ingress.${id}.${kind}.traefik.p99`, "  the same with Traefik", "ms", undefined, true],
    ]);
section("Ten minutes of full load on 3 servers", [
  ["endurance.elections", "elections that nothing called for", "", 0, true],
  ["endurance.writes", "registrations meanwhile", "/s"],
  ["endurance.wait", "longest wait for an answer of the leader", "ms", undefined, true],
  ["endurance.memory", "memory of the leader at most", "MiB", undefined, true],
]);
section("A fleet of simulated node agents on 3 servers", [
  ["fleet.share", "nodes on the server that has most", "%", 40, true],
  ["fleet.place", "allocations placed", "/s"],
  ["fleet.place.stall", "  longest stall of a server", "ms", 500, true],
  ["fleet.deliver", "allocations fetched and reported by nodes", "/s"],
  ["fleet.deliver.stall", "  longest stall of a server", "ms", 500, true],
  ["fleet.allocation", "heap of a running allocation", "B", 2_048, true],
  ["fleet.heap", "heap of the leader", "MiB", undefined, true],
  ["fleet.memory", "memory of the leader", "MiB", undefined, true],
  ["fleet.rest", "processor time of the leader at rest", "%", undefined, true],
  ...[
    ["system", "a system job runs on all nodes after"],
    ["busy", "the same beside four busy loops"],
  ].flatMap(([id, label]) => [
    [`fleet.${id}`, label, "ms", undefined, true],
    [`fleet.${id}.stall`, "  longest stall of a server", "ms", 500, true],
    [`fleet.${id}.heartbeat`, "  slowest heartbeat", "ms", undefined, true],
    [`fleet.${id}.twice`, "  allocations sent twice", "", 0, true],
    [`fleet.${id}.elections`, "  elections", "", 0, true],
  ]),
  ["fleet.kill", "leader killed: first write", "ms", 1_500, true],
  ["fleet.kill.stall", "  longest stall of a server", "ms", 500, true],
  ["fleet.kill.twice", "  allocations sent twice", "", 0, true],
  ["fleet.kill.down", "  healthy nodes marked down", "", 0, true],
  ["fleet.restart", "the killed server is back after", "ms", undefined, true],
  ["fleet.restart.allocation", "  its heap for a running allocation", "B", 2_048, true],
]);

section("The largest state: a simulated fleet in which every allocation runs", [
  ...[
    ["place", "allocations placed", "/s"],
    ["deliver", "allocations fetched and reported by nodes", "/s"],
    ["rest", "at rest for", "ms"],
    ["save", "snapshot saved in", "ms"],
  ].flatMap(([id, label, unit]) => [
    [`capacity.${id}`, label, unit, undefined, unit === "ms"],
    [`capacity.${id}.stall`, "  longest stall of a server", "ms", 1_000, true],
    [`capacity.${id}.elections`, "  elections", "", 0, true],
    [`capacity.${id}.memory`, "  memory of the largest server", "MiB", undefined, true],
  ]),
  ["capacity.file", "size of the snapshot", "MiB", undefined, true],
  ["capacity.restore", "restored into a new server in", "ms", undefined, true],
  ["capacity.restore.stall", "  its longest stall", "ms", 1_000, true],
  ["capacity.restore.memory", "  its memory", "MiB", undefined, true],
  ["capacity.heap", "  its heap after a full collection", "MiB", undefined, true],
]);
section(
  "Costs beside another build (a ratio above 1 means that this build costs less)",
  [
    ["restore.duration", "a snapshot is restored in", "ms"],
    ["restore.processor", "processor time of that server", "ms"],
    ["recovery.duration", "a killed node agent has its tasks again after", "ms"],
    ["recovery.processor", "processor time of that agent", "ms"],
    ["idle.processor", "processor time of three idle machines", "ms"],
    ["idle.written", "bytes that they write", "B"],
  ].flatMap(([id, label, unit]) => [
    [id, label, unit, undefined, true],
    [`${id}.baseline`, "  the baseline", unit, undefined, true],
    [`${id}.ratio`, "  ratio", "×"],
  ]),
);
section("The mesh: processor time of two sidecars together, and against two of consul connect proxy", [
  ["mesh.request", "a request, 32 connections", "µs", undefined, true],
  ["mesh.request.ratio", "  against Consul's", "×", 2.5, true],
  ["mesh.connection", "a new connection", "ms", undefined, true],
  ["mesh.connection.ratio", "  against Consul's", "×", undefined, true],
  ["mesh.gigabyte", "a gigabyte in one stream", "ms", undefined, true],
  ["mesh.gigabyte.ratio", "  against Consul's", "×", 2.5, true],
  ["mesh.memory", "peak memory of a sidecar, with shared pages", "MiB", 128, true],
]);
section("Start-up and footprint (anchor: a bare node:http process)", [
  ["start.fresh", "start to first write, fresh", "ms", 700, true],
  ["start.10000", "start to first write, with 10,000 jobs", "ms", 1_500, true],
  ["memory.idle", "memory, leader of 3, idle", "MiB", 120, true],
  ["memory.10000", "memory, leader of 3, 10,000 jobs", "MiB", 280, true],
  ["cpu.10000", "idle CPU with 10,000 jobs, of one core", "%", 3, true],
]);
