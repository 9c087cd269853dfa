// Steppe's API inside your own Express app, beside your own routes.
//   node packages/testing/examples/express.mjs
import { once } from "node:events";

import { createCluster } from "@steppe/testing";
import express from "express";

const cluster = await createCluster();
const app = express();
app.use("/steppe", cluster.servers[0].middleware);
app.get("/", (_request, response) => response.send("my own page"));

const server = app.listen(0, "127.0.0.1");
try {
  await once(server, "listening");
  const address = `http://127.0.0.1:${server.address().port}`;
  for (const path of ["/", "/steppe/v1/regions"]) console.log(path, await (await fetch(address + path)).text());
} finally {
  server.close();
  await cluster.stop();
}
