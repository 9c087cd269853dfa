import type { HostReports } from "./hosts/host-reports.js";
import type { InstanceStatus } from "./schemas/work.js";
import type { ControllerSettings } from "./settings.js";

/** A set of deadlines on the leader. `renew` restarts one. */
export interface RenewableDeadlines {
  renew(id: string): void;
}

/** The handlers' dependencies in addition to the server context. */
export interface ControllerDependencies {
  readonly settings: ControllerSettings;
  readonly reports: HostReports;
  /** The last check-in of each instance, in the leader's memory. */
  readonly statuses: Map<string, InstanceStatus>;
  /** The deadlines of hosts, of engine instances, and of leases (by work item ID). */
  readonly hosts: RenewableDeadlines;
  readonly instances: RenewableDeadlines;
  readonly leases: RenewableDeadlines;
}
