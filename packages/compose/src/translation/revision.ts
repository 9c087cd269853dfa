// Apart from the translation, which the servers do not load.

/** The key in a batch job's `meta` that changes exactly when the job has to run again. */
export const REVISION_META = "compose_revision";
