import { ClientError, isKafkaError } from '../../kafka-client/client-error.ts'
import { ShareConsumer } from '../../kafka-client/consume/share-consumer.ts'
import type { Acknowledgement, AcquiredRecord } from '../../kafka-client/consume/share-session.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { ignoreOutage } from '../common/connection/ignore-outage.ts'

const POLL_TIMEOUT_MS = 500
const POLL_RECORDS_MAX = 500

interface SharedConsumeOptions {
  readonly groupId: string
  readonly topics: readonly string[]
  readonly ack: Acknowledgement
  readonly countMax: number
  readonly print: (records: readonly AcquiredRecord[]) => Buffer | string
}

/** Implements `consume --share-group`. A record is acknowledged only after it was written to stdout. */
export async function consumeShared(session: CliSession, options: SharedConsumeOptions): Promise<void> {
  const { io, cluster } = session
  const interrupted = session.interruptSignal()
  const consumer = new ShareConsumer(cluster, options)
  try {
    for (let remaining = options.countMax; remaining > 0 && !interrupted.aborted; ) {
      const polled = await consumer
        .poll(POLL_TIMEOUT_MS, Math.min(remaining, POLL_RECORDS_MAX))
        .catch(ignoreOutage(io))
      const records = polled.slice(0, remaining)
      if (records.length === 0) continue
      await io.out(options.print(records))
      remaining -= records.length
      await consumer.acknowledge(records, options.ack).catch((error) => {
        const isTemporary =
          (error instanceof ClientError && error.retriable) || isKafkaError(error, 'INVALID_RECORD_STATE')
        if (!isTemporary || remaining === 0) throw error
        io.log(`some printed records may be delivered again: ${error.message}`)
      })
    }
  } finally {
    await consumer.close()
  }
}
