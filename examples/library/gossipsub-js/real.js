// Reproduces the bug from docs/results/found.md with two real libp2p hosts on this machine, without rumormill:
//
//     node real.js            closes one of two connections. Then no message arrives
//     node real.js --redial   does the same with the workaround
import { gossipsub } from "@libp2p/gossipsub";
import { identify } from "@libp2p/identify";
import { plaintext } from "@libp2p/plaintext";
import { tcp } from "@libp2p/tcp";
import { yamux } from "@libp2p/yamux";
import { createLibp2p } from "libp2p";


const delay = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function redial(libp2p) {
  libp2p.addEventListener("connection:close", async ({ detail: { remotePeer } }) => {
    await delay(1_000);
    const isConnected = libp2p.getConnections(remotePeer).length > 0;
    if (!isConnected || libp2p.services.pubsub.streamsOutbound.has(String(remotePeer))) return;
    await libp2p.hangUp(remotePeer).catch(() => {});
    await libp2p.dial(remotePeer).catch(() => {});
  });
}

async function start() {
  const libp2p = await createLibp2p({
    addresses: { listen: ["/ip4/127.0.0.1/tcp/0"] },
    transports: [tcp()],
    connectionEncrypters: [plaintext()],
    streamMuxers: [yamux()],
    services: { identify: identify(), pubsub: gossipsub() },
  });
  if (process.argv.includes("--redial")) redial(libp2p);
  libp2p.services.pubsub.subscribe("topic");
  return libp2p;
}

const [one, other] = [await start(), await start()];
const first = await one.dial(other.getMultiaddrs());
await delay(500);
await one.dial(other.getMultiaddrs(), { force: true });
await delay(500);
await first.close();
await delay(5_000);
console.log(`open connections: ${one.getConnections().length}`);
for (const [name, libp2p] of Object.entries({ one, other })) {
  const sent = libp2p.services.pubsub.publish("topic", Buffer.from(name));
  console.log(`${name}: ${await sent.then(({ recipients }) => `${recipients.length} recipients`, (error) => error.message)}`);
}
process.exit();
