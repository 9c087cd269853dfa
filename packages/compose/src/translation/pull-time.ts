// The servers import this, and nothing else of the translation.
import { NS_PER_SECOND } from "@steppe/shared";

/** The part of a deployment's `healthy_deadline` that is for pulling the image. */
export const PULL_TIME_NS = 300 * NS_PER_SECOND;
