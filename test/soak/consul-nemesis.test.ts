// Repeats the faults under Consul's keys and locks with a fresh seed.
import "../consul/nemesis.test.js";
