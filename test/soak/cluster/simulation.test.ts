// Runs the simulator with fresh seeds.
import "../../../packages/sim/test/simulation.cluster.test.js";
