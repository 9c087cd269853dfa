import { until } from "../until.js";
import { type Agent, type Answer, ask } from "./cluster.js";

export const group = (Name: string) => ({
  Name,
  Tasks: [{ Name: "main", Driver: "mock_driver", Config: { run_for: "24h" }, Resources: { CPU: 1, MemoryMB: 10 } }],
});

export function register(agent: Agent, job: { ID: string; [field: string]: unknown }): Promise<Answer> {
  const Job = { Datacenters: ["dc1"], Update: { MinHealthyTime: 0 }, ...job };
  return ask(agent.nomad, "PUT /v1/jobs", { body: { Job } });
}

/**
 * The two jobs whose lists the document shows: `countdash` waits for a node, and its first deployment has given way to a second version;
 * `example` runs, and its deployment has succeeded.
 */
export async function registerExamples(agent: Agent): Promise<void> {
  const statuses = async (path: `/${string}`): Promise<string> => {
    const { json } = await ask(agent.nomad, `GET /v1${path}`);
    return json.map(({ Status }: { Status: string }) => Status).join();
  };
  const countdash = {
    ID: "countdash",
    Datacenters: ["dc1", "dc2"],
    Constraints: [{ LTarget: "${attr.kernel.name}", RTarget: "plan9", Operand: "=" }],
    Meta: { team: "web", "on-call": "a\tb" },
    TaskGroups: [group("api"), group("dashboard")],
  };
  await register(agent, countdash);
  await until(async () => (await statuses("/deployments")) !== "", "the first deployment");
  await register(agent, { ...countdash, Update: { MaxParallel: 0 } });
  await register(agent, { ID: "example", TaskGroups: [group("cache")] });
  await until(async () => (await statuses("/deployments")) === "cancelled,successful", "both deployments to end");
  await until(async () => !(await statuses("/evaluations")).includes("pending"), "the evaluations to end");
}
