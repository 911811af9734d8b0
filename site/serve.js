// Serves a built site on the loopback interface. Usage: node serve.js [PORT]
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import sirv from "sirv";

/** Starts a server for a directory. The port 0 selects a free one. */
export async function serve(directory = ".build/html", port = 0) {
  const notFound = readFileSync(join(directory, "404.html"));
  const onNoMatch = (_, response) => response.writeHead(404, { "Content-Type": "text/html" }).end(notFound);
  const setHeaders = (response, path) => {
    if (path.endsWith(".txt")) response.setHeader("Content-Type", "text/plain; charset=utf-8");
  };
  const server = createServer(sirv(directory, { dev: true, onNoMatch, setHeaders })).listen(port, "127.0.0.1");
  await once(server, "listening");
  return { url: `http://127.0.0.1:${server.address().port}`, stop: () => server.close().closeAllConnections() };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { url } = await serve(undefined, Number(process.argv[2] ?? 0));
  console.log(`The manual is at ${url}/ until you press Ctrl-C.`);
}
