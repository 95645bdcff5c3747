import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { TransactionalWriter } from '../exactly-once/transactional-writer.ts'
import { writeKey, writeValue } from '../history.ts'
import type { Workload, WorkloadTarget } from '../workload.ts'

const NAME = 'transactional'
/** The transaction timeout. It exceeds the duration of a broker restart. */
const TIMEOUT_MS = 30_000
/** The backoff is short, because a broker runs for only about a second between kills. */
const RETRY = { timeoutMs: 60_000, backoffMs: 20, backoffMsMax: 100 }
const ABORT_PROBABILITY = 0.3
const BATCHES_MAX = 4
const RECORDS = 5
const PAUSE_MS_MAX = 20

interface Transactions extends Workload {
  /** Transactions whose end was acknowledged. */
  readonly ended: { committed: number; aborted: number }
}

/** Starts a transactional producer that often aborts. Aborted records are never resent. */
export async function transactionalProducer(target: WorkloadTarget): Promise<Transactions> {
  const { bootstrap, topic, partitions, record } = target
  const cluster = await openCluster(bootstrap, RETRY)
  const sequences = new Array<number>(partitions).fill(0)
  const ended = { committed: 0, aborted: 0 }
  let isStopped = false
  const write = async (writer: TransactionalWriter, isCommitted: boolean): Promise<void> => {
    for (let left = 1 + Math.floor(Math.random() * BATCHES_MAX); left > 0; left--) {
      const partition = Math.floor(Math.random() * partitions)
      const batch = Array.from({ length: RECORDS }, () => ({
        producer: NAME,
        partition,
        sequence: sequences[partition]!++,
      }))
      const records = batch.map((written) => ({ key: writeKey(written), value: writeValue(written) }))
      await writer.write(topic, partition, records)
      for (const written of batch) record({ kind: 'acked', ...written, offset: -1 })
      await sleep(Math.random() * PAUSE_MS_MAX)
    }
    await writer.end(isCommitted)
    ended[isCommitted ? 'committed' : 'aborted']++
  }
  const run = async (): Promise<void> => {
    while (!isStopped) {
      // After a failure, a new writer fences the old one and aborts its open transaction.
      try {
        const writer = await TransactionalWriter.open(cluster, NAME, TIMEOUT_MS)
        while (!isStopped) await write(writer, Math.random() >= ABORT_PROBABILITY)
      } catch {
        await sleep(PAUSE_MS_MAX)
      }
    }
  }
  const running = run()
  return {
    name: NAME,
    ended,
    async stop() {
      isStopped = true
      await running
      // This also aborts any transaction that a failure left open.
      await write(await TransactionalWriter.open(cluster, NAME, TIMEOUT_MS), true)
      cluster.close()
    },
  }
}
