// Limits the time until an intention takes effect, keeps the node agents away for ten seconds, and updates ten times.
import "../peers/mesh/mesh.test.js";
