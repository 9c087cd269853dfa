// The image is built by the whole Dockerfile, from the sources.
import "../../system/packaging/docker-compose.test.js";
