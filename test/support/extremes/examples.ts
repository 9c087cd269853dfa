import { generateKeyPairSync } from "node:crypto";

// Ordinary requests that servers accept: a request that is refused anyway never reaches the log. `<new>` is a fresh
// UUID, and any other `<kind>` the ID of an object that exists: see objects.ts.

const Meta = { k: "v" };
export const Job = {
  ID: "a",
  Name: "a",
  Type: "service",
  Priority: 50,
  Datacenters: ["dc1"],
  Meta,
  Constraints: [{ LTarget: "${attr.kernel.name}", RTarget: "linux", Operand: "=" }],
  TaskGroups: [
    {
      Name: "g",
      Count: 1,
      Meta: { k: "v" },
      RestartPolicy: { Attempts: 1, Interval: 5e9, Delay: 1e9, Mode: "fail" },
      Update: { MaxParallel: 1, Canary: 0 },
      Networks: [{ DynamicPorts: [{ Label: "http" }] }],
      Services: [{ Name: "s", PortLabel: "http", Tags: ["t"], Provider: "nomad" }],
      Tasks: [
        {
          Name: "t",
          Driver: "mock_driver",
          Config: { run_for: "1h" },
          Env: { K: "v" },
          Resources: { CPU: 1, MemoryMB: 10 },
        },
      ],
    },
  ],
};
const freeForm = {
  ID: "a",
  TaskGroups: [{ Name: "g", Tasks: [{ Name: "t", Driver: "docker", Config: Meta }] }],
  Datacenters: ["none"],
};

const Node = {
  ID: "<new>",
  SecretID: "<new>",
  Name: "silent",
  Datacenter: "silent",
  Status: "ready",
  Meta,
  Attributes: { "kernel.name": "linux", "driver.mock_driver": "true" },
  Drivers: { mock_driver: { Detected: true, Healthy: true } },
  NodeResources: { Cpu: { CpuShares: 4000 }, Memory: { MemoryMB: 4000 }, Disk: { DiskMB: 4000 } },
};
const TaskStates = { t: { State: "running", Restarts: 1, Events: [{ Type: "Started", Time: 1, Details: Meta }] } };
const registration = {
  ID: "s",
  ServiceName: "s",
  Namespace: "default",
  NodeID: "<node>",
  AllocID: "<allocation>",
  JobID: "pinned",
};
const service = { ID: "s", Port: 80, Tags: ["t"], Meta };
const check = { CheckID: "c", Name: "c", Status: "passing", ServiceID: "s", Output: "o" };
const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const Config = {
  JWTValidationPubKeys: [publicKey.export({ type: "spki", format: "pem" })],
  BoundAudiences: ["a"],
  ClaimMappings: Meta,
};
const named = { Name: "<new>", Description: "d" };
const grants = { Description: "d", Policies: [{ ID: "<consulPolicy>" }], ServiceIdentities: [{ ServiceName: "s" }] };
const status = { numCPU: 8, memoryAvailable: 30e9, memoryUsed: 2e9, diskAvailableRoot: 4e11 };
const taskStatuses = [{ internalTaskID: "<work>", taskStatus: "complete", taskOutput: Meta }];

/** Bodies by API and name of the endpoint. Other endpoints get a sample of their schema. */
export const EXAMPLES: Readonly<Record<string, unknown>> = {
  "http registerJob": { Job },
  "http updateJob": { Job: freeForm },
  "http validateJob": { Job: freeForm },
  "http planJob": { Job, Diff: true },
  "http parseJob": {
    JobHCL: 'job "a" {\n group "g" {\n task "t" { driver = "mock_driver" }\n}\n}',
    Canonicalize: true,
  },
  "http scaleJob": { Count: 1, Target: { Group: "g" }, Message: "m", Meta },
  "http dispatchJob": { Payload: "dg==", Meta, IdPrefixTemplate: "p" },
  "http setJobStability": { JobID: "a", JobVersion: 0, Stable: true },
  "http tagJobVersion": { Version: 0, Description: "d" },
  "http registerNode": { Node },
  "http setNodeEligibility": { Eligibility: "ineligible" },
  "http drainNode": { DrainSpec: { Deadline: 1e9 }, Meta },
  "http updateNodeAllocations": { Allocs: [{ ID: "<allocation>", ClientStatus: "running", TaskStates }] },
  "http updateNodeServices": { Upserts: [{ ...registration, Tags: ["t"], Port: 80, Meta }] },
  "http pauseDeployment": { DeploymentID: "<deployment>", Pause: true },
  "http setDeploymentHealth": { DeploymentID: "<deployment>", HealthyAllocationIDs: ["<allocation>"] },
  "http putVariable": { Items: Meta },
  "http createNamespace": {
    Name: "a",
    Description: "d",
    Meta,
    Capabilities: { EnabledTaskDrivers: ["exec"] },
    NodePoolConfiguration: { Allowed: ["default"] },
  },
  "http createNodePool": {
    Name: "a",
    Meta,
    Namespaces: ["a"],
    SchedulerConfiguration: { SchedulerAlgorithm: "spread" },
  },
  "http createQuota": {
    Name: "a",
    Limits: [{ Region: "global", RegionLimit: { CPU: 1, Devices: [{ Name: "gpu", Count: 1 }] } }],
  },
  "http putAclPolicy": { Name: "a", Description: "d", Rules: 'node { policy = "read" }' },
  "http createAclRole": { ...named, Policies: [{ Name: "<policy>" }] },
  "http createAclToken": { Name: "a", Type: "client", Policies: ["a"], Roles: [{ ID: "<role>" }], ExpirationTTL: "1h" },
  "http createAuthMethod": { Name: "<new>", Type: "JWT", TokenLocality: "local", MaxTokenTTL: "1h", Config },
  "http createBindingRule": { AuthMethod: "<method>", Selector: 'value.v == "a"', BindType: "policy", BindName: "a" },
  "consul writeKey": "value",
  "consul transact": [{ KV: { Verb: "set", Key: "k", Value: "dg==" } }, { KV: { Verb: "get-tree", Key: "" } }],
  "consul registerEntity": {
    Node: "a",
    Address: "127.0.0.1",
    NodeMeta: Meta,
    Service: { ...service, Service: "s" },
    Checks: [check],
  },
  "consul deregisterEntity": { Node: "<catalogNode>", ServiceID: "s" },
  "consul registerAgentService": { ...service, Name: "s", Checks: [{ Name: "c", TTL: "1h" }] },
  "consul registerAgentCheck": { Name: "a", TTL: "1h", Notes: "n" },
  "consul createSession": { Name: "s", Node: "<catalogNode>", NodeChecks: ["c"], TTL: "30s", LockDelay: "1s" },
  "consul createQuery": { Name: "q<new>", Service: { Service: "s", Tags: ["t"], Failover: { NearestN: 1 } } },
  "consul setConfigEntry": { Kind: "service-defaults", Name: "a", Protocol: "http", Meta },
  "consul fireEvent": "payload",
  "consul updateCoordinate": { Node: "<catalogNode>", Coord: { Vec: Array(8).fill(0), Error: 1, Height: 0 } },
  "consul createConsulPolicy": { ...named, Rules: 'key_prefix "" { policy = "read" }', Datacenters: ["global"] },
  "consul createConsulRole": { ...named, ...grants },
  "consul createConsulToken": { ...grants, ExpirationTTL: "1h" },
  "consul createConsulAuthMethod": { ...named, Type: "jwt", Config },
  "consul createConsulBindingRule": { AuthMethod: "<consulMethod>", BindType: "role", BindName: "a" },
  "controller registerHost": { info: { dockerHostID: "<new>", serverTypeID: "a", ips: ["127.0.0.1"] }, status },
  "controller updateHostStatus": { ...status, containerStatus: [{ dockerContainerId: "c", logTail: "l" }] },
  "controller drainHosts": { hostIDs: ["<host>"], detail: "d", reason: "user" },
  "controller createEngine": { engineName: "a", instances: 1 },
  "controller createBuild": { dockerImage: "a", softVCPULimit: 1, env: Meta, containerConfig: Meta },
  "controller registerInstance": {
    engineID: "<engine>",
    launchID: "<launch>",
    additionalEngineIDs: ["<engine>"],
    launchEnvVariables: Meta,
  },
  "controller submitWork": {
    workItem: [{ taskID: "a", taskPayload: Meta, taskIOs: [Meta], priority: 1, maxAttempts: 2, retryDelaySeconds: 1 }],
  },
  "controller getWork": { requestWorkForEngineIds: ["<engine>"], taskStatuses },
  "controller updateInstanceStatus": { mode: "processing", secondsToTTL: 60, taskStatuses },
};

/** What the first parameter of a path names, by API and path. The first row that matches counts; without one it is "a". */
export const PARAMETERS: readonly (readonly [RegExp, string])[] = [
  [/^http .*\/dispatch/, "<parameterized>"],
  [/^http .*\/scale/, "<batch>"],
  [/^http .*\/periodic/, "<periodic>"],
  [/^http .*\/job\/:/, "<job>"],
  [/^http .*\/node\/:id\/register/, "<new>"],
  [/^http .*\/node\/:/, "<node>"],
  [/^http .*\/deployment\//, "<deployment>"],
  [/^http .*\/allocation\/:/, "<allocation>"],
  [/^http .*\/role\/:/, "<role>"],
  [/^http .*\/token\/:/, "<token>"],
  [/^http .*\/auth-method\/:/, "<method>"],
  [/^http .*\/binding-rule\/:/, "<rule>"],
  [/^consul .*\/session\/.*:id/, "<session>"],
  [/^consul .*\/query\/:/, "<query>"],
  [/^consul .*\/config\/:/, "service-defaults"],
  [/^consul .*\/policy\/:/, "<consulPolicy>"],
  [/^consul .*\/role\/:/, "<consulRole>"],
  [/^consul .*\/token\/:accessor/, "<consulToken>"],
  [/^consul .*\/auth-method\/:/, "<consulMethod>"],
  [/^consul .*\/binding-rule\/:/, "<consulRule>"],
  [/^controller .*\/host\/:/, "<host>"],
  [/^controller .*(instance\/:|getwork|updatestatus|terminate)/, "<instance>"],
  [/^controller .*\/engine\/:/, "<engine>"],
  [/^controller .*\/build\/:/, "<build>"],
  [/^controller .*\/work\/:/, "<work>"],
];
