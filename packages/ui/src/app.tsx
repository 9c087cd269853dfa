import type { ComponentType } from "preact";
import { useErrorBoundary } from "preact/hooks";

import { FullId, isShortId } from "./components/full-id.js";
import { Page } from "./components/page.js";
import { datacenterRegions } from "./data/consul-requests.js";
import { ON_CONSUL_PORT } from "./data/session.js";
import { fromConsulPath } from "./foreign-paths.js";
import { lazy } from "./lazy.js";
import { Policies } from "./pages/access/policies.js";
import { Roles } from "./pages/access/roles.js";
import { SignIn } from "./pages/access/sign-in.js";
import { Tokens } from "./pages/access/tokens.js";
import { Allocation } from "./pages/allocations/index.js";
import { AgentLog } from "./pages/cluster/agent-log.js";
import { Events } from "./pages/cluster/events.js";
import { Servers } from "./pages/cluster/servers.js";
import { Queue, Queues } from "./pages/controller.js";
import { EvaluationPage } from "./pages/evaluations/evaluation.js";
import { Evaluations } from "./pages/evaluations/index.js";
import { Job } from "./pages/jobs/job.js";
import { Jobs } from "./pages/jobs/jobs.js";
import { Keys } from "./pages/keys/index.js";
import { KeyPage } from "./pages/keys/key.js";
import { Sessions } from "./pages/keys/sessions.js";
import { Mesh } from "./pages/mesh/index.js";
import { Namespaces } from "./pages/namespaces/namespaces.js";
import { Quotas } from "./pages/namespaces/quotas.js";
import { NodePage } from "./pages/nodes/node.js";
import { Nodes } from "./pages/nodes/nodes.js";
import { NodePools } from "./pages/nodes/pools.js";
import { Topology } from "./pages/nodes/topology.js";
import { Services } from "./pages/services/index.js";
import { Instance } from "./pages/services/instance.js";
import { CatalogNode, Service } from "./pages/services/service.js";
import { VariablePage, Variables } from "./pages/variables/variables.js";
import { Volumes } from "./pages/volumes/volumes.js";
import { paths, withQuery } from "./paths.js";
import { currentRoute, isServedHere, Link, navigate, useRoute } from "./router.js";
import { Shell } from "./shell.js";

interface PageArguments {
  readonly name: string;
  readonly tab: string;
}

/** The pages by the first path segment: `list` for the segment alone, and `one` if a name follows. */
const PAGES: Readonly<Record<string, { list?: ComponentType; one?: ComponentType<PageArguments> }>> = {
  jobs: { list: Jobs, one: JobOrEditor },
  allocations: { one: Allocation },
  evaluations: { list: Evaluations, one: EvaluationPage },
  services: { list: Services, one: ServiceOrInstance },
  mesh: { list: () => <Mesh name="" />, one: Mesh },
  "catalog-nodes": { one: CatalogNode },
  keys: { list: Keys, one: KeyPage },
  sessions: { list: Sessions },
  queues: { list: Queues, one: Queue },
  volumes: { list: Volumes, one: CSI },
  variables: { list: Variables, one: VariablePage },
  namespaces: { list: Namespaces },
  quotas: { list: Quotas },
  policies: { list: Policies, one: Policy },
  roles: { list: Roles },
  tokens: { list: Tokens },
  settings: { one: SignIn },
  clients: { list: Nodes, one: NodePage },
  "node-pools": { list: NodePools },
  topology: { list: Topology },
  servers: { list: Servers, one: ServerLog },
  events: { list: Events },
  manual: { list: () => <Manual /> },
};

const PolicyPage = lazy(() => import("./pages/access/policy.js").then((module) => module.PolicyPage));
const CSIPages = lazy(() => import("./pages/csi/index.js").then((module) => module.CSIPages));
const Manual = lazy(() => import("./pages/manual.js").then((module) => module.Manual));
const JobEditor = lazy(() => import("./pages/jobs/job-editor.js").then((module) => module.JobEditor));

function JobOrEditor({ name, tab }: PageArguments) {
  if (name === "run" && tab === "") return <JobEditor />;
  return tab === "edit" ? <JobEditor name={name} /> : <Job name={name} tab={tab} />;
}

function ServiceOrInstance({ name, tab }: PageArguments) {
  return tab === "instance" ? <Instance name={name} /> : <Service name={name} />;
}

function ServerLog({ name }: PageArguments) {
  return <AgentLog agent={{ server_id: name }} name={name} crumbs={[["Servers", "/servers"]]} />;
}

function CSI({ name, tab }: PageArguments) {
  return <CSIPages name={name} tab={tab} />;
}

function Policy({ name }: PageArguments) {
  return <PolicyPage name={name} />;
}

/**
 * If the page was opened at an address of Consul's web interface, replaces that with the matching one. Such an address
 * starts with a datacenter, which selects the region unless it is the agent's own.
 */
export async function followConsulAddress(): Promise<void> {
  const { segments, query } = currentRoute();
  const [datacenter] = segments;
  if (datacenter === undefined) return ON_CONSUL_PORT ? navigate(paths.services, { replace: true }) : undefined;
  if (Object.hasOwn(PAGES, datacenter)) return;
  const path = fromConsulPath(segments, query);
  if (path === undefined && segments.length > 1) return;
  const regions = await datacenterRegions();
  if (path === undefined && !regions.has(datacenter)) return;
  const [target = "", given] = (path ?? paths.services).split("?");
  // An unknown name is kept, so that the page reports it instead of showing another region's keys.
  const region = regions.get(datacenter) ?? datacenter;
  navigate(withQuery(target, { ...Object.fromEntries(new URLSearchParams(given)), region }), { replace: true });
}

export function App() {
  return (
    <Shell>
      <Content />
    </Shell>
  );
}

function Content() {
  const [error, reset] = useErrorBoundary() as [Error | undefined, () => void];
  const { segments } = useRoute();
  const [area = "jobs", name, tab = ""] = segments;
  if (error !== undefined) return <CrashNotice error={error} reset={reset} key={segments.join("/")} />;
  const { list: List, one: One } = (isServedHere(`/${area}`) ? PAGES[area] : undefined) ?? {};
  if (One !== undefined && name !== undefined && isShortId(area, name))
    return <FullId area={area} prefix={name} tab={tab} />;
  if (name === undefined && List !== undefined) return <List />;
  if (name !== undefined && One !== undefined) return <One key={`${area}/${name}`} name={name} tab={tab} />;
  return (
    <Page title="This page does not exist">
      <p>
        <Link to={paths.jobs}>See the jobs instead</Link>, or press <kbd>Ctrl</kbd> <kbd>K</kbd> to search.
      </p>
    </Page>
  );
}

function CrashNotice({ error, reset }: { error: Error; reset: () => void }) {
  return (
    <div class="notice bad" role="alert">
      <strong>This page has crashed</strong>
      <p class="message">{error.message}</p>
      <p>
        This is a bug in the page, not in your cluster. Try again or reload. If it happens again, report it with this
        message.
      </p>
      <button type="button" onClick={reset}>
        Try again
      </button>
    </div>
  );
}
