// Repeats the faults under Consul's keys and locks with a fresh seed.
import "../../release/keys/nemesis.test.js";
