// Strikes three servers with random faults while clients read and write.
import "../../cluster/cluster/nemesis.test.js";
