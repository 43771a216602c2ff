// Sets a key over TLS, with Node's usual checks of the certificate.
// Usage: node verify_certificate.mjs HOST CA-FILE PASSWORD
import { readFileSync } from "node:fs";
import Redis from "ioredis";

const [host, caFile, password] = process.argv.slice(2);
const client = new Redis({ host, password, tls: { ca: readFileSync(caFile) }, retryStrategy: null });
client.on("error", (error) => console.log(error.code));
await client.set("node", host).then(console.log, () => {});
client.disconnect();
