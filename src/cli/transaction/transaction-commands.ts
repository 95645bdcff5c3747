import { findTopic } from '../../kafka-client/admin/topic-admin.ts'
import {
  abortHangingTransaction,
  abortTransaction,
  describeProducers,
  describeTransaction,
  listTransactions,
} from '../../kafka-client/admin/transaction-admin.ts'
import { usageError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { collectStrings, parseNonNegative, parseOffset } from '../common/option-parsers.ts'
import { formatDuration, formatTimestamp, parseDurationOption } from '../common/time-arguments.ts'

/** The options of `transaction list`. */
interface TransactionListOptions {
  readonly state?: readonly string[]
  readonly openFor?: string
}

/** Implements `transaction list`: lists transactional IDs with their producers and states. */
async function transactionList(session: CliSession, options: TransactionListOptions): Promise<void> {
  const { output, cluster } = session
  const openLongerThanMs = parseDurationOption('--open-for', options.openFor)
  const transactions = await listTransactions(cluster, {
    states: options.state ?? [],
    ...(openLongerThanMs === null ? {} : { openLongerThanMs }),
  })
  await output.list(transactions, {
    empty: 'no transactions',
    toJson: ({ transactionalId, producerId, state, coordinatorId }) => ({
      id: transactionalId,
      producer_id: producerId,
      state,
      coordinator: coordinatorId,
    }),
    columns: [
      { title: 'TRANSACTION', name: true, value: (entry) => entry.transactionalId },
      { title: 'STATE', value: (entry) => entry.state },
      { title: 'PRODUCER', numeric: true, value: (entry) => entry.producerId },
      { title: 'COORDINATOR', numeric: true, value: (entry) => entry.coordinatorId },
    ],
  })
}

/** Implements `transaction describe`: prints the state, producer and partitions of one transactional ID. */
async function transactionDescribe(session: CliSession, transactionalId: string): Promise<void> {
  const { io, json, output, cluster } = session
  const transaction = await describeTransaction(cluster, transactionalId)
  const { state, producerId, producerEpoch, coordinatorId, timeoutMs, startMs, partitions } = transaction
  if (json)
    return output.json({
      id: transactionalId,
      state,
      producer_id: producerId,
      producer_epoch: producerEpoch,
      coordinator: coordinatorId,
      timeout_ms: timeoutMs,
      started_at_ms: startMs,
      partitions,
    })
  const name = output.bold(transactionalId)
  const openSince =
    startMs === null
      ? 'not open'
      : `open since ${new Date(startMs).toISOString()} (${formatDuration(Math.max(0, io.environment.wallMs() - startMs))})`
  await io.out(
    `${name}  ${state}, ${openSince}\nproducer ${producerId}, epoch ${producerEpoch}, coordinator ${coordinatorId}, timeout ${formatDuration(timeoutMs)}\n`,
  )
  if (partitions.length === 0) return
  const table = output.formatTable(partitions, [
    { title: 'TOPIC', value: (entry) => entry.topic },
    { title: 'PARTITION', numeric: true, value: (entry) => entry.partition },
  ])
  await io.out(`\n${table}`)
}

/**
 * Implements `transaction producers`: lists a topic's producers and the start offsets of their open
 * transactions.
 */
async function transactionProducers(
  { output, cluster }: CliSession,
  topic: string,
  options: { partition?: number; open?: boolean },
): Promise<void> {
  const { partitions } = await findTopic(cluster, topic)
  const selected = partitions.filter(
    ({ index }) => options.partition === undefined || index === options.partition,
  )
  if (selected.length === 0) throw usageError(`topic ${topic} has no partition ${options.partition}`)
  const byPartition = await Promise.all(
    selected.map(async ({ index: partition }) =>
      (await describeProducers(cluster, { topic, partition })).map((producer) => ({
        partition,
        ...producer,
      })),
    ),
  )
  const producers = byPartition
    .flat()
    .filter(({ transactionStart }) => options.open !== true || transactionStart !== null)
  await output.list(producers, {
    empty: 'no producers',
    toJson: (producer) => toSnakeCase({ topic, ...producer }),
    columns: [
      { title: 'PARTITION', numeric: true, value: (producer) => producer.partition },
      { title: 'PRODUCER', numeric: true, value: (producer) => producer.producerId },
      { title: 'EPOCH', numeric: true, value: (producer) => producer.producerEpoch },
      { title: 'SEQUENCE', numeric: true, value: (producer) => producer.lastSequence },
      { title: 'TXN START', numeric: true, value: (producer) => producer.transactionStart },
      {
        title: 'LAST WRITE',
        value: (producer) =>
          producer.lastTimestampMs < 0 ? null : formatTimestamp(producer.lastTimestampMs),
      },
    ],
  })
}

/** The options of `transaction abort`. */
interface TransactionAbortOptions {
  readonly topic?: string
  readonly partition?: number
  readonly startOffset?: number
}

/**
 * Implements `transaction abort`: aborts a transactional ID's open transaction by fencing its producer. Given
 * a partition and offset instead, aborts a hanging transaction that no coordinator tracks.
 */
async function transactionAbort(
  session: CliSession,
  transactionalId: string | undefined,
  options: TransactionAbortOptions,
): Promise<void> {
  const { output, cluster } = session
  const { topic, partition, startOffset } = options
  const locationOptionCount = [topic, partition, startOffset].filter((value) => value !== undefined).length
  if (
    (transactionalId === undefined) === (locationOptionCount === 0) ||
    (locationOptionCount !== 0 && locationOptionCount !== 3)
  )
    throw usageError('specify either a transactional ID, or all of --topic, --partition and --start-offset')
  if (transactionalId !== undefined) return abortById(session, transactionalId)
  const location = { topic: topic!, partition: partition!, startOffset: startOffset! }
  const { producerId, producerEpoch } = await abortHangingTransaction(cluster, location)
  await output.status(
    toSnakeCase({ ...location, producerId, producerEpoch, aborted: true }),
    `aborted the transaction of producer ${producerId} that started at offset ${startOffset} in ${topic} [${partition}]`,
  )
}

async function abortById({ output, cluster }: CliSession, transactionalId: string): Promise<void> {
  const { state, isOpen } = await abortTransaction(cluster, transactionalId)
  await output.status(
    { transaction: transactionalId, state, aborted: isOpen },
    isOpen
      ? `aborted transaction ${transactionalId}; its producer is fenced and must be restarted`
      : `nothing to abort: transaction ${transactionalId} is not open (${state})`,
  )
}

/** Registers the `transaction` command and its subcommands. */
export function addTransactionCommands(program: CliCommand): void {
  const transaction = program
    .command('transaction')
    .alias('txn')
    .description('inspect and abort transactions')
  transaction
    .command('list')
    .alias('ls')
    .description('list transactional IDs and their states')
    .option(
      '-s, --state <state>',
      'only transactions in this state, such as Ongoing or CompleteCommit; repeatable',
      collectStrings,
    )
    .option(
      '--open-for <duration>',
      'only transactions that have been open for longer than this, such as 15m',
    )
    .kafkaAction(transactionList)
    .examples('millrace transaction list --state Ongoing --open-for 15m')
  transaction
    .command('describe')
    .argument('<id>', 'transactional ID')
    .description('show the state, producer and partitions of a transactional ID')
    .kafkaAction(transactionDescribe)
    .examples('millrace transaction describe billing-1')
  transaction
    .command('producers')
    .argument('<topic>', 'topic name')
    .alias('describe-producers')
    .description("list a topic's producers and the start offsets of their open transactions")
    .option('-p, --partition <number>', 'only this partition (default: all)', parseNonNegative)
    .option('--open', 'only producers with an open transaction')
    .kafkaAction(transactionProducers)
    .examples('millrace transaction producers orders --open')
  transaction
    .command('abort')
    .argument('[id]', 'transactional ID')
    .description('abort an open or hanging transaction')
    .option('-t, --topic <name>', 'topic of the hanging transaction')
    .option('-p, --partition <number>', 'partition of the hanging transaction', parseNonNegative)
    .option('--start-offset <offset>', 'first offset of the hanging transaction', parseOffset)
    .kafkaAction(transactionAbort)
    .details(
      'With a transactional ID, this fences the producer, which aborts its open transaction. For a ' +
        'hanging transaction that no coordinator knows about, pass --topic, --partition and ' +
        "--start-offset instead. 'millrace transaction producers' shows these values.",
    )
    .examples(
      'millrace transaction abort billing-1',
      'millrace transaction abort --topic orders --partition 2 --start-offset 1507',
    )
}
