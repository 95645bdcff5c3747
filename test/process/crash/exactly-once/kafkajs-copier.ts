import { type EachBatchPayload, type KafkaMessage, Partitioners, type Transaction } from 'kafkajs'
import { openKafkajs } from '../../../support/clients/client-security.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { targetPartition, writeCopy } from './copied-record.ts'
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

interface Copied {
  readonly partition: number
  readonly value: string
}

/**
 * A copier that uses kafkajs and exits on any error. It must be the only member of its group: kafkajs sends
 * no member id with transactional offsets, so only the transactional id fences it.
 */
const settings = copierSettings()
const { source, target, group, targetPartitions, transactionalId } = settings

const retry = { initialRetryTime: 50, maxRetryTime: 300, factor: 0, multiplier: 1, retries: 100 }
const kafka = openKafkajs({ brokers: settings.bootstrap.split(','), retry })
const producer = kafka.producer({
  transactionalId,
  idempotent: true,
  maxInFlightRequests: 1,
  transactionTimeout: settings.transactionTimeoutMs,
  createPartitioner: Partitioners.DefaultPartitioner,
})
const consumer = kafka.consumer({
  groupId: group,
  sessionTimeout: settings.sessionTimeoutMs,
  heartbeatInterval: 200,
  maxWaitTimeInMs: 50,
  // kafkajs needs seconds to decode its default of 1 MiB per partition, so a backlog would end every session.
  maxBytesPerPartition: 16 * 1024,
  readUncommitted: false,
  retry: { ...retry, restartOnFailure: async () => false },
})

/**
 * Sends to one partition at a time. If a send to several leaders partly fails, kafkajs resends accepted
 * records as new ones for partitions that have moved.
 */
async function sendAll(transaction: Transaction, copies: readonly Copied[]): Promise<void> {
  for (let partition = 0; partition < targetPartitions; partition++) {
    const messages = copies.filter((copied) => copied.partition === partition)
    if (messages.length > 0) await transaction.send({ topic: target, messages })
  }
}

/** Copies the messages in one transaction. Resolves to whether it committed. */
async function copy(partition: number, messages: readonly KafkaMessage[]): Promise<boolean> {
  const transaction = await producer.transaction()
  const copies = messages.map(({ offset, value }) => {
    const position = { partition, offset: Number(offset) }
    return {
      partition: targetPartition(position, targetPartitions),
      value: writeCopy(position, String(value)),
    }
  })
  await sendAll(transaction, copies)
  await sleep(Math.random() * TRANSACTION_MS_MAX)
  if (Math.random() < ABORT_PROBABILITY) {
    await transaction.abort()
    return false
  }
  const first = Number(messages[0]!.offset)
  const end = Number(messages.at(-1)!.offset) + 1
  const partitions = [{ partition, offset: String(end) }]
  await transaction.sendOffsets({ consumerGroupId: group, topics: [{ topic: source, partitions }] })
  await transaction.commit()
  printCommitted([{ partition, first, end }])
  return true
}

async function eachBatch(payload: EachBatchPayload): Promise<void> {
  const { batch, resolveOffset, heartbeat, isRunning, isStale } = payload
  for (let index = 0; index < batch.messages.length; ) {
    if (!isRunning() || isStale()) return
    const messages = batch.messages.slice(index, index + RECORDS_PER_TRANSACTION_MAX)
    if (await copy(batch.partition, messages)) {
      index += messages.length
      resolveOffset(messages.at(-1)!.offset)
    }
    await heartbeat()
  }
}

process.on('uncaughtException', exitWithError)
process.on('unhandledRejection', exitWithError)
consumer.on('consumer.crash', ({ payload }) => exitWithError(payload.error))
await producer.connect()
// Initialise the transactional id before fetching offsets, so that the predecessor's transaction has ended.
// kafkajs does that in its first transaction, not in `connect`.
await (await producer.transaction()).abort()
printReady()
await consumer.connect()
await consumer.subscribe({ topic: source, fromBeginning: true })
const eachBatchOrExit = async (payload: EachBatchPayload): Promise<void> =>
  await eachBatch(payload).catch(exitWithError)
await consumer.run({ autoCommit: false, eachBatchAutoResolve: false, eachBatch: eachBatchOrExit })
await inputEnded()
await consumer.disconnect()
await producer.disconnect()
process.exit(0)
