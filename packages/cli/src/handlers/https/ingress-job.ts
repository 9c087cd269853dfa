import {
  ACME_CHALLENGE_PATH,
  INGRESS_CONFIGURATION_FILE,
  INGRESS_DIRECTORY,
  INGRESS_JOB,
  INGRESS_LOOPBACK_FILE,
  type JobInput,
} from "@steppe/structs";

/** The configuration relies on details of this version, such as `{file.*}` and concurrent fetches of a certificate. */
const IMAGE = "caddy:2.11.2";
const SECOND_NS = 1e9;

/** The flags of `setup ingress` that shape the job. Those that were given are kept in the job's metadata. */
export const JOB_FLAGS = ["image", "driver", "node-pool", "node-class", "memory"] as const;
export type JobChoices = Partial<Record<(typeof JOB_FLAGS)[number], string>>;

/** The node agent writes Caddy's configuration for this job, and for no other. */
export function ingressJob(choices: JobChoices): JobInput {
  const { driver = "docker", "node-pool": pool = "default", "node-class": nodeClass, memory = "256" } = choices;
  // Podman may have no default registry.
  const { image = driver === "podman" ? `docker.io/library/${IMAGE}` : IMAGE } = choices;
  const configuration = `${INGRESS_DIRECTORY}/${INGRESS_CONFIGURATION_FILE}`;
  const task = {
    Name: "caddy",
    Driver: driver,
    Config: { image, network_mode: "host", command: "caddy", args: ["run", "--watch", "--config", configuration] },
    Env: { SSL_CERT_FILE: `${INGRESS_DIRECTORY}/${INGRESS_LOOPBACK_FILE}` },
    // The proxy drains for three of these seconds.
    KillTimeout: 8 * SECOND_NS,
    Resources: { CPU: 200, MemoryMB: Number(memory) },
  };
  const check = { Name: "challenge", Type: "http", Path: `${ACME_CHALLENGE_PATH}health` };
  const group = {
    Name: "proxy",
    Networks: [
      {
        ReservedPorts: [
          { Label: "http", Value: 80 },
          { Label: "https", Value: 443 },
        ],
      },
    ],
    Services: [
      {
        Name: "steppe-ingress",
        Provider: "nomad",
        PortLabel: "http",
        Checks: [{ ...check, Interval: 2 * SECOND_NS, Timeout: 5 * SECOND_NS }],
      },
    ],
    ShutdownDelay: 0,
    RestartPolicy: { Mode: "delay", Attempts: 3, Interval: 10 * SECOND_NS, Delay: SECOND_NS / 10 },
    // A node that was out of touch keeps its proxy, also if it is drained and so could get no new one.
    Disconnect: { LostAfter: 7 * 24 * 3600 * SECOND_NS },
    // The deadlines leave time to pull the image.
    Update: {
      MaxParallel: 1,
      MinHealthyTime: 2 * SECOND_NS,
      HealthyDeadline: 170 * SECOND_NS,
      ProgressDeadline: 180 * SECOND_NS,
      AutoRevert: true,
    },
    Tasks: [task],
  };
  return {
    ...INGRESS_JOB,
    Name: INGRESS_JOB.ID,
    Type: "system",
    Priority: 90,
    NodePool: pool,
    Meta: choices,
    Constraints: [
      { LTarget: "${attr.steppe.features}", Operand: "set_contains", RTarget: "https" },
      ...(nodeClass === undefined ? [] : [{ LTarget: "${node.class}", Operand: "=", RTarget: nodeClass }]),
    ],
    TaskGroups: [group],
  };
}
