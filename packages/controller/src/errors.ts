import { defineErrors } from "@steppe/shared";

/** The errors of the Controller API. The key is the `ErrorId` that clients see. */
export const errors = defineErrors({
  unauthenticated: {
    message: "No valid token: send the one that the registration returned, as `Authorization: Bearer TOKEN`",
    status: 401,
  },
  wrongActor: { message: "This token is for {actor} only", status: 403 },
  permissionDenied: { message: "The token does not allow {capability}", status: 403 },
  registrationToken: {
    message:
      "Registration needs controller_api.registration_token, or a token with node:write, as `Authorization: Bearer TOKEN`",
    status: 401,
  },
  hostTaken: {
    message: "Host {id} is already registered and alive: send its token, or omit the host ID",
    status: 403,
  },
  launchUnproven: {
    message: "Registration as a launch needs the LAUNCH_ID of its container's environment, or its host's token",
    status: 401,
  },
  missing: { message: "Missing {what}", status: 400 },
  invalid: { message: "{field} must be {expected}", status: 400 },
  tooMany: { message: "Too many {what}: {count}, at most {limit}", status: 400 },
  notJson: { message: "The body must be JSON, not {type}", status: 415 },
  bodyTimeout: { message: "The body did not arrive within {seconds} s: send the request again", status: 408 },
  tooManyRequests: { message: "The server has too many requests: try again later", status: 429 },
  notFound: { message: "Nothing is at {path}", status: 404 },
  wrongMethod: { message: "{method} is not allowed here: use {allow}", status: 405 },
  hostNotFound: { message: "There is no host {id}: it was removed, or never registered", status: 404 },
  engineNotFound: { message: "There is no engine {id}", status: 404 },
  buildNotFound: { message: "There is no build {id}", status: 404 },
  instanceRegistered: { message: "Engine instance {id} is already registered for this launch", status: 409 },
  instanceNotFound: { message: "There is no engine instance {id}: it was removed, or never registered", status: 404 },
  workNotFound: { message: "There is no work item {id}", status: 404 },
  workNotOver: {
    message: "Work item {id} is {status}: only failed or aborted items can be retried",
    status: 409,
  },
  foreignEngine: { message: "The instance is not registered for engine {id}", status: 403 },
  unavailable: { message: "The server cannot answer now: try again", status: 503 },
});
