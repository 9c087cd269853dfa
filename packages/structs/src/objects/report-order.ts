import type { Static } from "@sinclair/typebox";
import { int, struct } from "../schema/builders.js";

/** Places a node agent's report after its earlier ones of the same kind. `Term` is the leader's, as far as it knows. */
export const ReportOrderSchema = struct("ReportOrder", { Term: int(), Number: int() });
export type ReportOrder = Static<typeof ReportOrderSchema>;

/** `RepeatInTerm` is set if the report was not applied. */
export type ReportResponse = Readonly<{ RepeatInTerm?: number }>;
