import { createInterface } from 'node:readline'
import { EmbeddedBroker } from '../../src/embedded/embedded-broker.ts'
import { SERVICE_MEMORY } from '../systems/millrace.ts'

// Runs a broker on the data directory in the argument, and prints its HTTP port. For each line on stdin, it
// collects garbage and prints a `MemoryUsage`. Needs --expose-gc.

export interface MemoryUsage {
  /** The heap and all buffers. */
  readonly usedBytes: number
  readonly residentBytes: number
}

const broker = await EmbeddedBroker.start({
  dataDirectory: process.argv[2]!,
  settings: { ...SERVICE_MEMORY, 'http.listener': '127.0.0.1:0' },
})
console.log(new URL(broker.httpUrl!).port)
for await (const _ of createInterface(process.stdin)) {
  for (let pass = 0; pass < 2; pass++) global.gc!()
  const { heapUsed, external, rss } = process.memoryUsage()
  console.log(JSON.stringify({ usedBytes: heapUsed + external, residentBytes: rss } satisfies MemoryUsage))
}
await broker.close()
