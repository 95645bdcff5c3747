import { openCluster } from '../../test/support/clients/connect-kafka-client.ts'
import { runBullmq, runPgBoss } from './delayed-jobs.ts'
import { consumeForever, produceDelayed } from './delayed-records.ts'
import { ArrivalTracker } from './delivery-lateness-tracker.ts'
import { NatsConnection } from './nats-connection.ts'

/** The delayed delivery backend under test. */
export type DelayBackend =
  | {
      readonly kind: 'records'
      readonly bootstrap: string
      readonly delayTopic: string
      readonly target: string
    }
  /** Writes delayed records without waiting for their delivery. */
  | { readonly kind: 'written'; readonly bootstrap: string; readonly delayTopic: string }
  | {
      readonly kind: 'bullmq'
      readonly port: number
      readonly directory: string
      readonly concurrency: number
    }
  | { readonly kind: 'pg-boss'; readonly port: number; readonly directory: string }
  | { readonly kind: 'nats'; readonly port: number }

/**
 * A delayed delivery benchmark, passed to this program as a JSON argument. The `count` items must be written
 * within `leadMs`, and then fall due evenly over `spreadMs`.
 */
export type DueTask = DelayBackend & {
  readonly count: number
  readonly leadMs: number
  readonly spreadMs: number
}

const STREAM = 'waiting'

const task = JSON.parse(process.argv[2]!) as DueTask

async function runRecords(
  arrivals: ArrivalTracker,
  bootstrap: string,
  delayTopic: string,
  target: string,
): Promise<void> {
  const cluster = await openCluster(bootstrap)
  await produceDelayed(cluster, delayTopic, arrivals.dueMs)
  arrivals.assertNoneDue()
  void consumeForever(cluster, target, ({ value }) => arrivals.arrived(Number(value)))
}

/** Schedules a JetStream message for each due time and receives them with a push consumer. */
async function runNats(arrivals: ArrivalTracker, port: number): Promise<void> {
  const nats = await NatsConnection.open(port, 'due')
  const stream = {
    name: STREAM,
    subjects: [`${STREAM}.*`, 'due'],
    storage: 'file',
    allow_msg_schedules: true,
  }
  await nats.request(nats.frameOf(`$JS.API.STREAM.CREATE.${STREAM}`, JSON.stringify(stream)))
  const written = Array.from(arrivals.dueMs, (ms, index) => {
    const headers = [`Nats-Schedule: @at ${new Date(ms).toISOString()}`, 'Nats-Schedule-Target: due']
    return nats.request(nats.frameOf(`${STREAM}.${index}`, String(index), headers))
  })
  await Promise.all(written)
  nats.subscribe('arrivals', (body) => arrivals.arrived(Number(body)))
  const config = { deliver_subject: 'arrivals', ack_policy: 'none', filter_subject: 'due' }
  const consumer = JSON.stringify({ stream_name: STREAM, config })
  await nats.request(nats.frameOf(`$JS.API.CONSUMER.CREATE.${STREAM}`, consumer))
  arrivals.assertNoneDue()
}

async function measure(): Promise<object> {
  const arrivals = ArrivalTracker.evenly(task.count, task.leadMs, task.spreadMs)
  switch (task.kind) {
    case 'written':
      await produceDelayed(await openCluster(task.bootstrap), task.delayTopic, arrivals.dueMs)
      return {}
    case 'records':
      await runRecords(arrivals, task.bootstrap, task.delayTopic, task.target)
      break
    case 'bullmq':
      await runBullmq(arrivals, task.directory, task.port, task.concurrency)
      break
    case 'pg-boss':
      await runPgBoss(arrivals, task.directory, task.port)
      break
    case 'nats':
      await runNats(arrivals, task.port)
  }
  return await arrivals.outcome()
}

console.log(JSON.stringify(await measure()))
process.exit(0)
