// The rehearsal takes connect-redis from here, because that package can only be imported.
export { RedisStore } from "connect-redis";
