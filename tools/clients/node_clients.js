// node-redis as Debian packages it, with the settings of docs/clients.md. See run.py.
const { setTimeout: sleep } = require("timers/promises");
const { createCluster } = require("redis");

const name = process.argv[2];
const rootNodes = process.env.CLUSTER_PORTS.split(",").map((port) => ({ url: `redis://127.0.0.1:${port}` }));

// Version 4.5 has no read timeout.
function inTime(promise) {
  return Promise.race([promise, sleep(2000).then(() => Promise.reject(new Error("timeout")))]);
}

async function main() {
  let client;
  for (let number = 0; ; number++) {
    try {
      if (!client) {
        const socket = { reconnectStrategy: () => new Error("the node is gone") };
        client = createCluster({ rootNodes, defaults: { password: process.env.PASSWORD, socket } });
        client.on("error", (error) => console.log("event", error.message));
        await inTime(client.connect());
      }
      await inTime(client.rPush(name, `${number}`));
      console.log(`ok #${number}`);
    } catch (error) {
      console.log("error", error.message);
      // It reloads its slots only after a redirect, which a dead node does not give.
      client.disconnect().catch(() => {});
      client = undefined;
      rootNodes.push(rootNodes.shift());
    }
    await sleep(100);
  }
}

main();
