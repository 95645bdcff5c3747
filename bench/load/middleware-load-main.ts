/** Sends requests from many users to the application of the middleware benchmark. */
import { httpLength, measureClosedLoop, openConnection } from './closed-loop.ts'

const USER_COUNT = 1_000

const [port = 0, connectionCount = 0, seconds = 0] = process.argv.slice(2).map(Number)
const connections = await Promise.all(
  Array.from({ length: connectionCount }, () => openConnection(port, httpLength)),
)
let requestCount = 0
const outcome = await measureClosedLoop(seconds, connectionCount, (index) =>
  connections[index]!(`GET / HTTP/1.1\r\nhost: app\r\nx-user: user-${requestCount++ % USER_COUNT}\r\n\r\n`),
)
console.log(JSON.stringify({ ...outcome, requestCount }))
process.exit()
