import { requiredLogVersion } from "@steppe/peers";
import { bodyText, makeRequest } from "@steppe/pipeline";
import { constraintHolds, inPoolAndDatacenters, poolsClosedTo } from "@steppe/scheduler";
import { registryLoginOf, type ServerContext } from "@steppe/server-context";
import { errorMessage, runToCompletion } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  clientTerminal,
  decode,
  IMAGE_PULL_PATH,
  type ImagePull,
  ImagePullRequestSchema,
  type Job,
  hasNodeFeature,
  isNearlyFull,
  LIKE_COMPOSE_LOG_VERSION,
  type Node,
  NodeEligibility,
  type NodeImage,
  NodeStatus,
  PULL_POLICIES,
  RegistryLoginRequestSchema,
  STORED_IMAGES_FEATURE,
  terminalStatus,
  usesFeature,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { authenticatedNode } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import { draftJob } from "./job-draft.js";
import { admit, checkedInput, requireRegistrationEnabled } from "./registration.js";

/** In a larger cluster, only this many nodes are asked besides those that run the group. */
const SPARE_NODES_MAX = 10;
const RUNNING_NODES_MAX = 100;
/** A node responds after a few seconds, also while it pulls. */
const NODE_TIMEOUT_MS = 20_000;
const RESPONSE_BYTES_MAX = 64 * 1024;

/** Brings an image to the nodes before a release needs it. The servers store nothing of that. */
export const imageHandlers = {
  pullImage: async (context, request) => {
    requireRegistrationEnabled(context, request);
    const { JobID, TaskGroup, Constraints, ...pull } = decode(ImagePullRequestSchema, request.body ?? {});
    if (pull.Image === "" || !PULL_POLICIES.includes(pull.Policy)) throw errors.imagePull();
    // The caller reaches only the nodes on which its namespace may run such a job.
    const Tasks = [{ Name: "pull", Driver: "docker", Config: { image: pull.Image } }];
    const input = checkedInput({ ID: JobID, TaskGroups: [{ Name: TaskGroup, Constraints, Tasks }] });
    const draft = runToCompletion(draftJob(context, request.namespace, input));
    const nodes = nodesFor(context.state, admit(context, request, draft).job);
    const Login = registryLoginOf(context, request.namespace, pull.Image);
    const NamespaceIndex = context.state.get("namespaces", request.namespace)?.CreateIndex ?? 0;
    const complete = { ...pull, Login, Namespace: request.namespace, NamespaceIndex };
    return { data: { Nodes: await Promise.all(nodes.map((node) => pullOn(context, node, complete))) } };
  },

  fetchRegistryLogin: (context, request) => {
    const node = authenticatedNode(context.state, request);
    const { AllocID, Image } = decode(RegistryLoginRequestSchema, request.body ?? {});
    const allocation = context.state.get("allocations", AllocID);
    if (allocation?.NodeID !== node.ID || clientTerminal(allocation)) throw errors.permissionDenied();
    return Promise.resolve({ data: { Login: registryLoginOf(context, allocation.Namespace, Image) } });
  },
} satisfies Partial<Handlers>;

const isEligible = ({ SchedulingEligibility }: Node): boolean => SchedulingEligibility === NodeEligibility.eligible;

/** The nodes that can take the job's only group. Those that run it come first. */
function nodesFor(view: ReadView, job: Job): Node[] {
  const [group] = job.TaskGroups;
  const closed = poolsClosedTo(view, job.Namespace);
  const copies = view
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter(({ TaskGroup }) => TaskGroup === group?.Name);
  const running = new Set(copies.filter((copy) => !terminalStatus(copy)).map(({ NodeID }) => NodeID));
  const mayReturnTo = new Set(copies.filter((copy) => !copy.NextAllocation).map(({ NodeID }) => NodeID));
  const fits = (node: Node | undefined): node is Node =>
    node?.Status === NodeStatus.ready &&
    node.Drivers?.["docker"]?.Healthy === true &&
    inPoolAndDatacenters(node, job, closed) &&
    (!usesFeature(job, STORED_IMAGES_FEATURE) || hasNodeFeature(node, STORED_IMAGES_FEATURE)) &&
    (group?.Constraints ?? []).every((constraint) => constraintHolds(constraint, node, { region: job.Region }));
  const spare: Node[] = [];
  const nearlyFull: Node[] = [];
  for (const node of view.scan("nodes")) {
    if (spare.length === SPARE_NODES_MAX) break;
    if (running.has(node.ID) || !isEligible(node) || !fits(node)) continue;
    // Such a node takes only the copies that it has run, and a group whose volume it has, which no other node fits.
    (isNearlyFull(node) && !mayReturnTo.has(node.ID) ? nearlyFull : spare).push(node);
  }
  const own = [...running]
    .sort()
    .map((id) => view.get("nodes", id))
    .filter(fits);
  const eligible = [...own.filter(isEligible).slice(0, RUNNING_NODES_MAX), ...spare];
  // A node that gets no new copy must not stop a release. It can still tell what the image's name means.
  return eligible.length > 0 ? eligible : [...nearlyFull, ...own].slice(0, 1);
}

async function pullOn({ state, nodeAgents }: ServerContext, node: Node, pull: ImagePull): Promise<NodeImage> {
  const known = { NodeID: node.ID, NodeName: node.Name, Error: "", Image: null };
  if (requiredLogVersion(state) < LIKE_COMPOSE_LOG_VERSION || !hasNodeFeature(node, "like_compose"))
    return { ...known, Status: "outdated" };
  const body = Buffer.from(JSON.stringify(pull));
  const headers = { "content-type": "application/json", "content-length": String(body.length) };
  const signal = AbortSignal.timeout(NODE_TIMEOUT_MS);
  try {
    const request = makeRequest({ method: "PUT", url: IMAGE_PULL_PATH, headers, body }, { signal });
    const response = await nodeAgents.serve(node, request);
    const text = await bodyText(response, RESPONSE_BYTES_MAX);
    if (response.status !== 200) throw new Error(text.slice(0, 500));
    const { Status, Error: failure = "", Image = null } = JSON.parse(text) as Partial<NodeImage> & { Status: string };
    return { ...known, Status, Error: failure, Image };
  } catch (error) {
    return { ...known, Status: "unreachable", Error: errorMessage(error) };
  }
}
