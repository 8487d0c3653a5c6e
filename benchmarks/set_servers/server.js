// A set on disk, with the threads of Node.js: see system.py.
const fs = require("node:fs/promises");
const net = require("node:net");
const readline = require("node:readline");

fs.open("log", "a").then((log) => {
  net.createServer(async (connection) => {
    try {
      for await (const element of readline.createInterface({ input: connection })) {
        await log.write(element.padStart(16));
        const reply = element || (await fs.readFile("log", "utf8"));
        await log.sync();
        connection.write(`${reply}\n`);
      }
    } catch {
      connection.destroy();
    }
  }).on("connection", (connection) => connection.on("error", () => {})).listen(7000);
});
