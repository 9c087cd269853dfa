// The part of nomad-refusals.ts that is about services and checks.
import type { Service, ServiceCheck } from "../objects/jobs/service.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import type { NetworkResource } from "../objects/network.js";
import { hasProxyTask } from "../rules/mesh.js";
import { quote } from "./text.js";

const DNS_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/i;
const ON_UPDATE: readonly string[] = ["", "require_healthy", "ignore_warnings", "ignore"];
const HTTP_METHODS: readonly string[] = [
  "",
  "GET",
  "HEAD",
  "POST",
  "PUT",
  "PATCH",
  "DELETE",
  "CONNECT",
  "OPTIONS",
  "TRACE",
];
const NOTES_CHARACTERS_MAX = 255;

/** Why Nomad would refuse the services of a task, or without `task` those of the group itself. */
export function* serviceProblems(group: TaskGroup, task?: Task): Generator<string> {
  if (!task && hasTwoProviders(group)) yield "all its services should have the same provider";
  const seen = new Set<string>();
  for (const service of (task ?? group).Services ?? []) {
    const name = `service ${quote(service.Name)}`;
    const key = `${service.Name}\0${service.PortLabel}`;
    if (seen.has(key)) yield `${name} is defined twice for one port`;
    seen.add(key);
    for (const problem of ownProblems(service, group, task)) yield `${name} ${problem}`;
    const checkNames = new Set<string>();
    for (const check of service.Checks ?? []) {
      // Unnamed checks all get one default name.
      if (task && checkNames.has(check.Name) && !check.Name.startsWith("service: "))
        yield `${name} has two checks named ${quote(check.Name)}`;
      checkNames.add(check.Name);
      for (const problem of [...targetProblems(check, service, group, task), ...settingProblems(check, service)])
        yield `check ${quote(check.Name)} of ${name} ${problem}`;
    }
  }
}

function hasTwoProviders({ Services, Tasks }: TaskGroup): boolean {
  const services = [...(Services ?? []), ...Tasks.flatMap((task) => task.Services ?? [])];
  return services.some(({ Provider }) => Provider !== services[0]?.Provider);
}

function* ownProblems(service: Service, group: TaskGroup, task: Task | undefined): Generator<string> {
  const { Name, Address, AddressMode, OnUpdate, PortLabel } = service;
  if (!DNS_LABEL.test(Name.replace(/\$\{[^${}]*\}/g, "x")))
    yield "is not a valid DNS name: use at most 63 letters, digits and dashes";
  if (AddressMode !== "auto") yield* addressModeProblems(AddressMode, task);
  if (Address !== "" && AddressMode !== "auto" && AddressMode !== "") yield "has both an address and an address_mode";
  if (!ON_UPDATE.includes(OnUpdate)) yield `has the unknown on_update ${quote(OnUpdate)}`;
  if (task && isUnknownPort(PortLabel, group, task)) yield `names the port ${quote(PortLabel)}, which the task lacks`;
  if (!service.Connect?.Native || hasProxyTask(service)) return;
  if (task) yield "has a connect block, which is for the services of a group";
  else if (service.Provider === "nomad") yield 'has a connect block, which needs provider = "consul"';
  else if (service.TaskName === "") yield "is native, so it needs to name its task";
  else if (PortLabel === "") yield "is native, so it needs a port";
}

function* addressModeProblems(mode: string, task: Task | undefined): Generator<string> {
  if (!["", "host", "driver", "alloc", "alloc_ipv6"].includes(mode))
    yield `has the invalid address_mode ${quote(mode)}`;
  else if (mode === "driver" && !task) yield 'has address_mode "driver", which is for the services of a task';
  else if (mode.startsWith("alloc") && task) yield `has address_mode "${mode}", which is for the services of a group`;
}

function isUnknownPort(label: string, group: TaskGroup, task: Task): boolean {
  const hasLabel = ({ ReservedPorts, DynamicPorts }: NetworkResource): boolean =>
    [ReservedPorts, DynamicPorts].some((ports) => ports?.some(({ Label }) => Label === label));
  return !/^\d*$/.test(label) && !group.Networks?.some(hasLabel) && !task.Resources.Networks?.some(hasLabel);
}

/** Problems with what a check connects to or runs. */
function* targetProblems(
  check: ServiceCheck,
  service: Service,
  group: TaskGroup,
  task: Task | undefined,
): Generator<string> {
  const type = check.Type.toLowerCase();
  const taskName = check.TaskName || service.TaskName;
  if (type === "script") {
    if (check.Command === "" && !check.ContainerHealthcheck) yield "needs a command";
    if (taskName === "") yield "needs a task to run in";
  } else if (check.PortLabel === "" && service.PortLabel === "") yield "needs a port";
  if (type === "http" && (check.Path === "" || /^[a-z]+:\/\//i.test(check.Path))) yield "needs a path such as /health";
  if (!task && taskName !== "" && !group.Tasks.some(({ Name }) => Name === taskName))
    yield `names the task ${quote(taskName)}, which the group lacks`;
  if (task && isUnknownPort(check.PortLabel, group, task))
    yield `names the port ${quote(check.PortLabel)}, which the task lacks`;
  yield* addressModeProblems(check.AddressMode, task);
}

function* settingProblems(check: ServiceCheck, { Provider }: Service): Generator<string> {
  const { Timeout, InitialStatus, OnUpdate, CheckRestart: restart } = check;
  if (Timeout === 0) yield "needs a timeout";
  if (!["", "passing", "warning", "critical"].includes(InitialStatus))
    yield `has the unknown initial_status ${quote(InitialStatus)}`;
  if (!ON_UPDATE.includes(OnUpdate)) yield `has the unknown on_update ${quote(OnUpdate)}`;
  if (restart && (restart.Limit < 0 || restart.Grace < 0)) yield "has a negative limit or grace in check_restart";
  if (restart && OnUpdate === "ignore") yield 'has both check_restart and on_update = "ignore"';
  // Nomad lacks such checks altogether.
  if (check.ContainerHealthcheck) return;
  if (Provider !== "nomad") {
    if (check.Notes.length > NOTES_CHARACTERS_MAX) yield `has notes of more than ${NOTES_CHARACTERS_MAX} characters`;
    return;
  }
  if (!HTTP_METHODS.includes(check.Method)) yield `has the unknown method ${quote(check.Method)}`;
  const consulOnly = {
    [`type ${check.Type}`]: ["script", "grpc"].includes(check.Type.toLowerCase()),
    tls_server_name: check.TLSServerName !== "",
    success_before_passing: check.SuccessBeforePassing > 0,
    failures_before_critical: check.FailuresBeforeCritical > 0,
    failures_before_warning: check.FailuresBeforeWarning > 0,
    ignore_warnings: restart?.IgnoreWarnings === true || OnUpdate === "ignore_warnings",
  };
  for (const [key, isUsed] of Object.entries(consulOnly)) if (isUsed) yield `has ${key} without provider = "consul"`;
}
