// The `service` blocks of a task: its health check, its domains, and its labels as tags.
import { canonicalRoute, routeProblem } from "@steppe/structs";

import type { KeyPath } from "../model/load-project.js";
import { quoted } from "../model/problems.js";
import { commandWords, type labelsOf } from "./container.js";
import { digest, durationNs, type GroupInput, seconds, type Subject, withoutEmpty } from "./context.js";
import { mayHoldPassword, type Values } from "./values.js";

type ServiceBlock = NonNullable<GroupInput["Services"]>[number];
type Check = NonNullable<ServiceBlock["Checks"]>[number];

const DNS_LABEL_MAX = 63;
/** The defaults of a container's HEALTHCHECK. */
const [INTERVAL_SECONDS, TIMEOUT_SECONDS, RETRIES] = [30, 30, 3];

/** The ports in the container that the file names for TCP. */
function declaredPorts({ service: { ports = [], expose = [] } }: Subject): number[] {
  const published = ports.flatMap(({ target, protocol }) => (protocol === "tcp" && target ? [target] : []));
  return [...new Set([...published, ...expose.flatMap((text) => Number(/^(\d+)(\/tcp)?$/.exec(text)?.[1]) || [])])];
}

/** The domains of `x-https`, by the port that they lead to. `taken` has those of the services before. */
export function domainsOf(subject: Subject, taken: Set<string>): Map<number, string[]> {
  const written = subject.service["x-https"];
  const domains = new Map<number, string[]>();
  const [only, ...others] = declaredPorts(subject);
  // An empty value, such as that of an unset variable, turns HTTPS off.
  for (const [index, entry] of (Array.isArray(written) ? (written as unknown[]) : written ? [written] : []).entries()) {
    const path: KeyPath = Array.isArray(written) ? ["x-https", index] : ["x-https"];
    const [, name = "", given] = /^([^:]*)(?::(\d{1,5}))?$/.exec(typeof entry === "string" ? entry : "") ?? [];
    const domain = canonicalRoute(name);
    const problem = routeProblem(domain);
    const port = given === undefined && others.length === 0 ? only : Number(given);
    if (name === "")
      subject.refuse(
        path,
        "`x-https` must be NAME, NAME:PORT, or a list of them, such as `shop.example.com:8000` or `shop.example.com/api:8000`.",
      );
    else if (problem !== undefined) subject.refuse(path, `${quoted(name)} of \`x-https\` ${problem}.`);
    else if (!port || port > 65535)
      subject.refuse(path, `\`x-https\` needs the container's port, as in ${quoted(`${name}:8000`)}.`);
    else if (taken.has(domain)) subject.refuse(path, `${quoted(name)} is in \`x-https\` twice.`);
    else {
      taken.add(domain);
      domains.set(port, [...(domains.get(port) ?? []), domain]);
    }
  }
  return domains;
}

/** How long after its start the container may be unhealthy, by the rules of Compose. */
export function startTimeNs(subject: Subject): number {
  const { periodNs, intervalNs, retries } = timesOf(subject);
  return periodNs + retries * intervalNs;
}

/** Each setting is the file's, or else the image's, or else the default. */
function timesOf({ service, image }: Subject): Record<"periodNs" | "intervalNs" | "timeoutNs" | "retries", number> {
  const { start_period: period, interval, timeout, retries } = service.healthcheck ?? {};
  const ofImage = image?.Healthcheck;
  return {
    periodNs: durationNs(period, 0) || (ofImage?.StartPeriod ?? 0),
    intervalNs: durationNs(interval, 0) || ofImage?.Interval || seconds(INTERVAL_SECONDS),
    timeoutNs: durationNs(timeout, 0) || ofImage?.Timeout || seconds(TIMEOUT_SECONDS),
    retries: retries ?? (ofImage?.Retries || RETRIES),
  };
}

function healthCheck(subject: Subject, values: Values): Check | undefined {
  const { name, service, context } = subject;
  const { test = [], disable } = service.healthcheck ?? {};
  const { intervalNs, timeoutNs, retries } = timesOf(subject);
  const [form, ...words] = test;
  const isAwaited = Object.values(context.project.services).some(
    ({ depends_on: others }) => others?.[name]?.condition === "service_healthy",
  );
  if (disable || form === "NONE" || !(service.healthcheck || isAwaited || subject.image?.Healthcheck)) return undefined;
  const isShell = form === "CMD-SHELL";
  const given = commandWords(subject, ["healthcheck", "test"], isShell ? [words.join(" ")] : words, values);
  const [Command, ...Args] = isShell ? ["/bin/sh", "-c", ...given] : given;
  return withoutEmpty<Check>({
    Name: "healthcheck",
    Type: "script",
    ContainerHealthcheck: true,
    TaskName: subject.taskName,
    Command,
    Args,
    Interval: Math.max(seconds(1), intervalNs),
    Timeout: Math.max(seconds(1), timeoutNs),
    FailuresBeforeCritical: Math.max(0, retries - 1),
  });
}

interface ServiceParts {
  readonly domains: ReadonlyMap<number, string[]>;
  readonly labels: ReturnType<typeof labelsOf>;
  readonly isInHostNetwork: boolean;
}

export function serviceBlocks(subject: Subject, parts: ServiceParts, values: Values): ServiceBlock[] {
  const { domains, labels, isInHostNetwork } = parts;
  // Everybody who can read the job can read the catalog, so of the hidden labels it gets only those that Traefik needs.
  const tagged = labels.filter(({ key, isPlain }) => isPlain || key.startsWith("traefik."));
  for (const { key } of tagged.filter(
    ({ key, isPlain }) => !isPlain && mayHoldPassword(key.replace(/^(\w+\.){3}[^.]+/, "")),
  ))
    subject.warn(
      ["labels", key],
      `the label ${quoted(key)} becomes a tag, which everybody who can read the job can read.`,
    );
  const Tags = tagged.map(({ key, value }) => `${key}=${value}`);
  const check = healthCheck(subject, values);
  const ports = domains.size > 0 ? [...domains.keys()] : [isInHostNetwork ? undefined : routedPort(subject)];
  if (!check && domains.size + Tags.length === 0) return [];
  return ports.map((port, index) => {
    const AddressMode = port === undefined || isInHostNetwork ? undefined : "alloc";
    const HTTPS = domains.get(port ?? 0);
    // Without this check, a copy would get calls before it listens.
    const listens =
      HTTPS &&
      withoutEmpty<Check>({
        Name: `port ${port}`,
        Type: "tcp",
        AddressMode,
        Interval: seconds(2),
        Timeout: seconds(5),
      });
    return withoutEmpty<ServiceBlock>({
      Name: catalogName(subject, index === 0 ? undefined : port),
      Provider: "nomad",
      TaskName: subject.taskName,
      PortLabel: port === undefined ? undefined : `${isInHostNetwork ? "p" : ""}${port}`,
      AddressMode,
      HTTPS,
      Tags: index === 0 ? Tags : undefined,
      Checks: [index === 0 ? check : undefined, listens].filter((each) => each !== undefined),
    });
  });
}

/** The port that a team's own Traefik is to call. */
function routedPort(subject: Subject): number | undefined {
  const { labels, deploy } = subject.service;
  const own = Object.entries({ ...deploy?.labels, ...labels }).filter(([key]) => key.startsWith("traefik."));
  const named = own.find(([key]) => key.toLowerCase().endsWith(".loadbalancer.server.port"))?.[1];
  const port = own.length === 0 ? undefined : Number(named) || declaredPorts(subject)[0];
  if (own.length > 0 && port === undefined && labels?.["traefik.enable"] !== "false")
    subject.warn(["labels"], "Traefik needs the container's port. Name it in `expose`.");
  return port;
}

/** The catalog has one list of names for all namespaces. */
function catalogName({ name, context: { project, target } }: Subject, port: number | undefined): string {
  const parts = [project.name, name, port, target.namespace === "default" ? undefined : target.namespace];
  const label = (text: string): string =>
    text
      .toLowerCase()
      .replace(/[^a-z0-9]+/g, "-")
      .replace(/^-|-$/g, "");
  const whole = parts.filter(Boolean).join("-");
  const isAmbiguous = Object.keys(project.services).some((other) => other !== name && label(other) === label(name));
  if (!isAmbiguous && whole.length <= DNS_LABEL_MAX) return label(whole);
  return `${label(whole).slice(0, DNS_LABEL_MAX - 7)}-${digest(whole, 6)}`;
}
