import type { Static, TSchema } from "@sinclair/typebox";
import type { Input } from "@steppe/structs";

import type { PathParams } from "./endpoint.js";
import type { EndpointName, Endpoints } from "./endpoints/index.js";

// The types of requests and responses, derived from the endpoint table. Typed clients are built on them.

/** The path parameters of an endpoint: `{ id: string }` for `getJob`. */
export type ParamsOf<N extends EndpointName> = Readonly<Record<PathParams<Endpoints[N]["path"]>, string>>;

/** The JSON body that an endpoint accepts. Every field is optional. */
export type BodyOf<N extends EndpointName> = Endpoints[N] extends { bodySchema: infer S extends TSchema }
  ? Input<Static<S>>
  : unknown;

/** The JSON body of a successful response. */
export type ResponseOf<N extends EndpointName> = Endpoints[N] extends { responseSchema: infer S extends TSchema }
  ? Static<S>
  : unknown;

/** One row of a list endpoint's response. */
export type RowOf<N extends EndpointName> =
  NonNullable<ResponseOf<N>> extends readonly (infer Row extends object)[] ? Row : never;

/** The names of the endpoints whose table row matches `Shape`, such as `{ blocking: true }`. */
export type EndpointsWith<Shape> = { [N in EndpointName]: Endpoints[N] extends Shape ? N : never }[EndpointName];

/** The endpoints that respond with an array. */
export type ListEndpointName = { [N in EndpointName]: ResponseOf<N> extends object[] ? N : never }[EndpointName];
