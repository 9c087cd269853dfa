// Property tests draw the same cases in every run, so that one commit has one result. Another seed searches further.
import fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env.STEPPE_TEST_SEED ?? 1) });
