import type { ClusterEvent } from "./live-messages.js";

/** The fields of an event's payload that the events page shows. Each kind of object has only some of them. */
interface PayloadObject {
  readonly Name?: string;
  readonly ServiceName?: string;
  readonly JobID?: string;
  readonly ClientStatus?: string;
  readonly Status?: string;
  /** Nanoseconds since 1970. */
  readonly ModifyTime?: number;
}

/** An event as the server sends it, with the whole object as its payload. */
export interface StreamedEvent extends Omit<ClusterEvent, "Subject"> {
  readonly Payload?: Readonly<Record<string, PayloadObject | null>>;
}

const payloadOf = ({ Payload: payload }: StreamedEvent): PayloadObject => Object.values(payload ?? {})[0] ?? {};

/**
 * Replaces each payload with a short summary, because the page keeps thousands of events. The events belong to one
 * change and all get its latest time: some objects carry no time, or that of an earlier change.
 */
export function withSubjects(events: readonly StreamedEvent[]): ClusterEvent[] {
  const time = events.reduce((latest, event) => Math.max(latest, payloadOf(event).ModifyTime ?? 0), 0);
  return events.map((streamed) => {
    const { Payload: _, ...event } = streamed;
    const object = payloadOf(streamed);
    const name = object.Name || object.ServiceName || object.JobID || event.Key;
    return { ...event, Subject: { name, state: object.ClientStatus ?? object.Status ?? "", time } };
  });
}
