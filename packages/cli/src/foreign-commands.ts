// What people type who know `nomad`, `consul`, `docker` or `kubectl`. suggestions.ts reads these tables.

/** Nomad's commands that Steppe does not have, each with the reason or an alternative. */
export const UNSUPPORTED: Readonly<Record<string, string>> = {
  "alloc pause": "tasks have no schedule block to pause",
  license: "there are no licenses: all features are included",
  "operator client-state": "use `steppe operator debug` or /v1/client/allocation/ID/stats",
  "operator snapshot agent": "the setting server.snapshots schedules snapshots: see docs/operating/backup.md",
  "operator snapshot redact": "keys in snapshots are always encrypted",
  "operator snapshot state": "use `steppe operator snapshot inspect`",
  "operator utilization": "/v1/metrics has the figures",
  recommendation: "/v1/client/allocation/ID/stats shows what tasks use",
  sentinel: "use ACL policies, quotas and namespaces",
  "setup consul": "Consul's API is part of the agent (consul_api)",
};

const USE_CONSUL = "Consul's own command line works with Steppe: `steppe context env` prints its variables";
const BUILD =
  "`steppe compose up` builds the services that have `build`. For a job, use `docker build` and `steppe image push IMAGE`";
const PULL = "nodes pull the images that jobs name. `steppe compose up -pull always` looks for newer ones";

/** Commands of the other programs for which Steppe has no command, each with advice. */
export const ADVICE: Readonly<Record<string, string>> = {
  kv: `${USE_CONSUL}. For a job's secrets, see \`steppe var\``,
  watch: USE_CONSUL,
  maint: USE_CONSUL,
  "services register": USE_CONSUL,
  "services deregister": USE_CONSUL,
  "config read": USE_CONSUL,
  "config write": USE_CONSUL,
  "config list": USE_CONSUL,
  "config delete": USE_CONSUL,
  reload: "send SIGHUP to the agent, as `systemctl reload steppe` does",
  build: BUILD,
  "image build": BUILD,
  pull: PULL,
  "image pull": PULL,
  "compose build":
    "`steppe compose up` builds the services that have `build`; with `-build` also those with an `image`",
  "compose push": "`steppe compose up` stores the images that it builds on the servers, so they need no registry",
  "compose stop":
    "`steppe job scale PROJECT SERVICE 0` stops one service, until the next `up`. `steppe compose down` stops all, databases too",
  stack: "`steppe compose up` runs a Compose file",
};

/** Commands of the other programs, each with the command line that does the same here. */
export const EQUIVALENTS: Readonly<Record<string, string>> = {
  // consul
  members: "server members",
  join: "server join ADDRESS",
  "force-leave": "server force-leave NAME",
  info: "agent-info",
  debug: "operator debug",
  keygen: "operator gossip keyring generate",
  keyring: "operator gossip keyring list",
  lock: "var lock PATH COMMAND",
  services: "service list",
  "catalog services": "service list",
  "catalog nodes": "node status",
  "catalog datacenters": "server members",
  "connect ca": "mesh ca status",
  "connect ca set-config": "mesh ca set-config",
  "intention get": "intention check SOURCE DESTINATION",
  "intention match": "intention list -service=NAME",
  snapshot: "operator snapshot",
  "snapshot save": "operator snapshot save FILE",
  "snapshot restore": "operator snapshot restore FILE",
  "snapshot inspect": "operator snapshot inspect FILE",
  // docker
  ps: "job status",
  ls: "job status",
  rm: "job stop -purge JOB",
  kill: "alloc signal ALLOC",
  push: "image push IMAGE",
  restart: "job restart JOB",
  stats: "alloc status -stats ALLOC",
  top: "alloc status -stats ALLOC",
  cp: "alloc fs ALLOC PATH",
  attach: "alloc logs -f ALLOC",
  "system prune": "system gc",
  "system info": "agent-info",
  "service create": "job run FILE",
  "service update": "job run FILE",
  "service rm": "job stop JOB",
  "service ps": "job allocs JOB",
  "service logs": "job logs JOB",
  "service scale": "job scale JOB COUNT",
  "service rollback": "job revert JOB VERSION",
  "node rm": "cluster remove MACHINE",
  "swarm init": "cluster init",
  "swarm join": "cluster join TOKEN",
  "swarm join-token": "cluster token create ROLE",
  "compose pull": "compose up -pull always",
  "compose start": "compose up",
  "compose images": "compose ps",
  "compose ls": "job status",
  "compose config": "job validate compose.yaml",
  "compose scale": "job scale PROJECT SERVICE COUNT",
  "compose cp": "compose exec -T SERVICE cat PATH",
  // kubectl
  apply: "job run FILE",
  create: "job run FILE",
  diff: "job plan FILE",
  get: "job status",
  describe: "status ID",
  scale: "job scale JOB COUNT",
  "get events": "job timeline JOB",
  "top node": "node status -stats NODE",
  "top nodes": "node status -stats NODE",
  "rollout status": "job status JOB",
  "rollout history": "job history JOB",
  "rollout restart": "job restart JOB",
  "rollout undo": "job revert JOB VERSION",
  "rollout pause": "deployment pause DEPLOYMENT",
  "rollout resume": "deployment resume DEPLOYMENT",
  cordon: "node eligibility -disable NODE",
  uncordon: "node eligibility -enable NODE",
  drain: "node drain -enable NODE",
  label: "node meta apply KEY=VALUE",
  "cluster-info": "server members",
  "config use-context": "context use NAME",
  "config get-contexts": "context list",
  "config current-context": "context list",
  "auth whoami": "acl token self",
  // Steppe's word is another for a job, a node or an allocation.
  "job exec": "alloc exec -job JOB COMMAND",
  "job delete": "job stop -purge JOB",
  "job rollback": "job revert JOB VERSION",
  "node delete": "cluster remove MACHINE",
  "alloc delete": "alloc stop ALLOC",
};

/** The other programs' words for a kind of object, by Steppe's. Plurals are found too. */
export const NOUNS: Readonly<Record<string, readonly string[]>> = {
  job: ["deploy", "deployment", "daemonset", "statefulset", "cronjob"],
  alloc: ["allocation", "container", "pod", "po", "task"],
  node: ["no", "client"],
  service: ["svc"],
  namespace: ["ns"],
  var: ["variable", "secret", "configmap", "cm"],
  volume: ["pv", "pvc", "persistentvolume", "persistentvolumeclaim"],
  eval: ["evaluation"],
  "acl policy": ["policy", "policies"],
  "acl token": ["token"],
  "acl role": ["role"],
};

/** Verbs of one meaning. A group of commands has one or two of each row, and the first that it has is suggested. */
export const VERBS = {
  list: ["list", "ls", "ps", "status"],
  show: ["info", "status", "get", "read", "inspect", "show", "describe"],
  write: ["apply", "run", "put", "create", "add", "new", "write", "set", "update", "edit", "deploy", "submit"],
  remove: ["delete", "purge", "remove", "rm", "del", "destroy", "revoke"],
} as const satisfies Record<string, readonly string[]>;
