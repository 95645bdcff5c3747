import { percentile } from '../../support/checkers/statistics.ts'
import { batchOf, fetchOne, produce } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { sleep } from '../../support/runtime/wait.ts'

const PAUSE_MS = 4

/** The p99 latencies of a well-behaved client. */
export interface Latencies {
  readonly produceP99Ms: number
  readonly fetchP99Ms: number
  readonly count: number
}

/** Repeatedly produces a small batch with `acks=all`, fetches it and pauses, for `durationMs`. */
export async function measureLatencies(
  client: WireClient,
  topic: string,
  durationMs: number,
): Promise<Latencies> {
  const produced: number[] = []
  const fetched: number[] = []
  const batch = batchOf(['x'.repeat(200)])
  const endMs = performance.now() + durationMs
  while (performance.now() < endMs) {
    const startMs = performance.now()
    const { baseOffset, errorCode } = await produce(client, topic, Buffer.from(batch))
    const producedMs = performance.now()
    if (errorCode !== 0) throw new Error(`the latency probe failed to produce: error ${errorCode}`)
    await fetchOne(client, topic, { fetchOffset: baseOffset })
    fetched.push(performance.now() - producedMs)
    produced.push(producedMs - startMs)
    await sleep(PAUSE_MS)
  }
  return {
    produceP99Ms: percentile(produced, 0.99),
    fetchP99Ms: percentile(fetched, 0.99),
    count: produced.length,
  }
}
