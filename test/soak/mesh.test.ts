// Limits the time until an intention takes effect, and keeps the node agents away for ten seconds.
import "../peers/mesh/mesh.test.js";
