import { EmbeddedBroker } from '../../src/embedded-broker.ts'
import { sleep } from '../../test/support/turns.ts'
import { SERVICE_MEMORY } from '../peers/millrace.ts'

/** A waiting room in the data directory of a broker that has ended, and the number of its records: the one argument of this program, as JSON. */
export interface PendingMemoryTask {
  readonly dataDirectory: string
  readonly room: string
  readonly count: number
}

export interface PendingMemoryOutcome {
  /** The heap and the buffers of a broker on that directory, after a collection. */
  readonly usedBytes: number
}

const LOOK_MS = 50
/** Until what a start needs is no longer held. */
const SETTLE_MS = 2_000

const { dataDirectory, room, count } = JSON.parse(process.argv[2]!) as PendingMemoryTask

const broker = await EmbeddedBroker.start({
  dataDirectory,
  settings: { ...SERVICE_MEMORY, 'http.listener': '127.0.0.1:0' },
})
for (let waiting = -1; waiting !== count; await sleep(LOOK_MS)) {
  const response = await fetch(`${broker.httpUrl}/v1/delayed/${room}?limit=0`)
  if (response.ok) waiting = ((await response.json()) as { waiting: number }).waiting
}
await sleep(SETTLE_MS)
for (let turn = 0; turn < 2; turn++) global.gc!()
const { heapUsed, external } = process.memoryUsage()
const outcome: PendingMemoryOutcome = { usedBytes: heapUsed + external }
console.log(JSON.stringify(outcome))
await broker.close()
process.exit(0)
