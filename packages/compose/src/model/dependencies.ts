import { hint, printable, type Report } from "./problems.js";
import { childOf, type Entries, entriesOf, itemsOf, type Node, shown, textOf } from "./tree.js";

/** Whether a service has no profile, or an active one. */
export function isActive(service: Node, profiles: ReadonlySet<string>): boolean {
  const own = itemsOf(childOf(service, "profiles"));
  return own.length === 0 || profiles.has("*") || own.some((profile) => profiles.has(textOf(profile)));
}

const dependenciesOf = (service: Node | undefined): Entries => entriesOf(childOf(service, "depends_on"));

/** Refuses dependencies on unknown and inactive services, and cycles. The refused ones leave the model. */
export function checkDependencies(active: Entries, all: Entries, report: Report): void {
  for (const [name, service] of active) {
    const dependencies = dependenciesOf(service);
    for (const [target, dependency] of dependencies) {
      if (active.has(target) || dependency.isOmitted === true) continue;
      const subject = `${printable(name)}: depends on ${shown(dependency, target)}`;
      const known = all.get(target);
      if (known === undefined) {
        report.refuse(
          dependency,
          `${subject}, which is not a service. ${hint(target, all.keys(), "Add it, or remove the reference.")}`,
        );
      } else if (childOf(dependency, "required")?.value === false) {
        continue;
      } else if (known.isInvalid !== true) {
        report.refuse(dependency, `${subject}, whose profile is not active. Activate it, or add \`required: false\`.`);
      }
      dependencies.delete(target);
    }
  }
  refuseCycles(active, report);
}

/** A depth-first search with its own stack, since a chain can be as long as the file has services. */
function refuseCycles(services: Entries, report: Report): void {
  const finished = new Set<string>();
  /** The position on the stack of each service that is being searched. */
  const open = new Map<string, number>();
  const stack: { name: string; rest: Iterator<[string, Node], undefined> }[] = [];
  const enter = (name: string): void => {
    if (finished.has(name)) return;
    open.set(name, stack.length);
    stack.push({ name, rest: dependenciesOf(services.get(name)).entries() });
  };
  for (const start of services.keys()) {
    enter(start);
    for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
      const { value: edge } = top.rest.next();
      if (edge === undefined) {
        finished.add(top.name);
        open.delete(top.name);
        stack.pop();
        continue;
      }
      const [target, dependency] = edge;
      if (dependency.isOmitted === true) continue;
      const position = open.get(target);
      if (position === undefined) {
        enter(target);
        continue;
      }
      const cycle = printable([top, ...stack.slice(position)].map(({ name }) => name).join(" -> "));
      report.refuse(dependency, `${printable(top.name)}: the dependencies form a cycle: ${cycle}. Remove one of them.`);
      dependenciesOf(services.get(top.name)).delete(target);
    }
  }
}
