import { EmbeddedBroker } from '../../src/embedded/embedded-broker.ts'
import { sleep } from '../../test/support/runtime/wait.ts'
import { SERVICE_MEMORY } from '../systems/millrace.ts'

/**
 * The JSON argument of this program: a stopped broker's data directory, a delay topic and its record count.
 */
export interface PendingMemoryTask {
  readonly dataDirectory: string
  readonly delayTopic: string
  readonly count: number
}

export interface PendingMemoryOutcome {
  /** Heap and buffer memory of the restarted broker, after garbage collection. */
  readonly usedBytes: number
}

const POLL_INTERVAL_MS = 50
/** Time for startup allocations to be released. */
const SETTLE_MS = 2_000

const { dataDirectory, delayTopic: room, count } = JSON.parse(process.argv[2]!) as PendingMemoryTask

const broker = await EmbeddedBroker.start({
  dataDirectory,
  settings: { ...SERVICE_MEMORY, 'http.listener': '127.0.0.1:0' },
})
for (let waiting = -1; waiting !== count; await sleep(POLL_INTERVAL_MS)) {
  const response = await fetch(`${broker.httpUrl}/v1/delayed/${room}?limit=0`)
  if (response.ok) waiting = ((await response.json()) as { waiting: number }).waiting
}
await sleep(SETTLE_MS)
for (let pass = 0; pass < 2; pass++) global.gc!()
const { heapUsed, external } = process.memoryUsage()
const outcome: PendingMemoryOutcome = { usedBytes: heapUsed + external }
console.log(JSON.stringify(outcome))
await broker.close()
process.exit(0)
