// Is loaded into an agent before its own code, and sets its wall clock ahead by TEST_AHEAD_MS.
const { now } = Date;
Date.now = () => now() + Number(process.env.TEST_AHEAD_MS);
