// Tests get this module when they import fast-check, so that property tests draw the same cases in every run.
import * as fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.STEPPE_TEST_SEED ?? 1) });

export * from "fast-check";
