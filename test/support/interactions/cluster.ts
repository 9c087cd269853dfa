/** The fields of an allocation's stub that the table uses. */
export interface AllocationStub {
  readonly ID: string;
  readonly Name: string;
  readonly JobID: string;
  readonly JobVersion: number;
  readonly NodeName: string;
  readonly DesiredStatus: string;
  readonly ClientStatus: string;
  readonly CreateIndex: number;
  readonly DeploymentStatus: { readonly Healthy: boolean | null; readonly Canary: boolean } | null;
}

/** A cluster with Nomad's API and the nodes `n1` and `n2`. Events that hit a node hit `n1`. */
export interface Cluster {
  /** `request("PUT /v1/jobs", body)`. `json` is undefined unless the request has succeeded. */
  request<T>(line: string, body?: unknown): Promise<{ readonly json: T | undefined; readonly text: string }>;
  /** Waits until the servers and the nodes have nothing left to do. */
  settle(): Promise<void>;
  /** Lets time pass. */
  wait(ms: number): Promise<void>;
  /** Pauses the agent of `n1`, and waits until the servers have noticed. */
  pauseNode(): Promise<void>;
  /** Resumes the agent of `n1`, and waits until the node is ready. */
  resumeNode(): Promise<void>;
  changeLeader(): Promise<void>;
  stop(): Promise<void>;
}

/** The JSON of a request that must succeed. */
export async function call<T>(cluster: Cluster, line: string, body?: unknown): Promise<T> {
  const { json, text } = await cluster.request<T>(line, body);
  if (json === undefined) throw new Error(`${line}: ${text}`);
  return json;
}

export async function findNode(cluster: Cluster, name: string): Promise<{ ID: string; Status: string } | undefined> {
  const nodes = await call<{ ID: string; Name: string; Status: string }[]>(cluster, "GET /v1/nodes");
  return nodes.find(({ Name }) => Name === name);
}

export async function setEligibility(cluster: Cluster, name: string, Eligibility: string): Promise<void> {
  await call(cluster, `PUT /v1/node/${(await findNode(cluster, name))?.ID}/eligibility`, { Eligibility });
}
