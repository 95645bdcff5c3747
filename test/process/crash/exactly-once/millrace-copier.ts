import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { fetchCommittedOffsets } from '../../../../src/kafka-client/consume/committed-offsets.ts'
import { Consumer } from '../../../../src/kafka-client/consume/consumer.ts'
import { openCluster } from '../../../support/clients/connect-kafka-client.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { type SourceRange, targetPartition, writeCopy } from './copied-record.ts'
import {
  ABORT_PROBABILITY,
  copierSettings,
  exitWithError,
  inputEnded,
  printCommitted,
  printReady,
  RECORDS_PER_TRANSACTION_MAX,
  TRANSACTION_MS_MAX,
} from './copier-process-helpers.ts'
import { TransactionalWriter } from './transactional-writer.ts'

/**
 * A copier that uses transaction version 2 (KIP-890) and exits on any non-retriable error. It reads all
 * source partitions without joining a group, so only the transactional id fences it.
 */
const settings = copierSettings()
const { source, target, targetPartitions, group } = settings
let isStopping = false

async function run(): Promise<void> {
  const cluster = await openCluster(settings.bootstrap)
  // Initialise the transactional id before fetching offsets, so that the predecessor's transaction has ended.
  const { transactionalId, transactionTimeoutMs } = settings
  const writer = await TransactionalWriter.open(cluster, transactionalId, transactionTimeoutMs)
  printReady()
  const consumer = new Consumer(cluster, { maxWaitMs: 50, offsetReset: 'fail' })
  let positions = await startPositions(cluster)
  consumer.assign(positions)
  while (!isStopping) {
    const ranges = await copySome(consumer, writer)
    if (ranges.length === 0) continue
    if (Math.random() < ABORT_PROBABILITY) {
      await writer.end(false)
      consumer.assign(positions)
      continue
    }
    await writer.sendOffsets(group, source, new Map(ranges.map(({ partition, end }) => [partition, end])))
    await writer.end(true)
    printCommitted(ranges)
    positions = consumer.positions()
  }
  process.exit(0)
}

async function startPositions(cluster: Cluster) {
  const { partitions } = await cluster.topic(source)
  const committed = await fetchCommittedOffsets(cluster, group)
  const offsets = new Map(committed.map(({ partition, offset }) => [partition, offset]))
  return partitions.map(({ index }) => ({
    topic: source,
    partition: index,
    offset: offsets.get(index) ?? 0,
  }))
}

/**
 * Copies records for a random time and returns their source ranges. If there are none, no transaction is
 * open.
 */
async function copySome(consumer: Consumer, writer: TransactionalWriter): Promise<SourceRange[]> {
  const ranges = new Map<number, SourceRange>()
  const endMs = performance.now() + Math.random() * TRANSACTION_MS_MAX
  let count = 0
  do {
    const records = await consumer.poll(20)
    if (records.length === 0) continue
    const { partition, offset: first } = records[0]!
    const values = new Map<number, { value: string }[]>()
    for (const { offset, value } of records) {
      const to = targetPartition({ partition, offset }, targetPartitions)
      const copy = { value: writeCopy({ partition, offset }, String(value)) }
      values.set(to, [...(values.get(to) ?? []), copy])
    }
    for (const [to, list] of values) await writer.write(target, to, list)
    const end = records.at(-1)!.offset + 1
    ranges.set(partition, { partition, first: ranges.get(partition)?.first ?? first, end })
    count += records.length
  } while (count < RECORDS_PER_TRANSACTION_MAX && performance.now() < endMs)
  if (count > 0) await sleep(Math.random() * TRANSACTION_MS_MAX)
  return [...ranges.values()]
}

void inputEnded().then(() => {
  isStopping = true
})
await run().catch(exitWithError)
