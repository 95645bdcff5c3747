import { findTopic } from '../../sdk/kafka/topic-admin.ts'
import {
  abortHangingTransaction,
  describeProducers,
  describeTransaction,
  fenceProducer,
  listTransactions,
} from '../../sdk/kafka/transaction-admin.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { renderTable } from '../common/io/table.ts'
import { collectStrings, parseNonNegative, parseOffset } from '../common/option-parsers.ts'
import { formatDuration, parseDuration } from '../common/time-arguments.ts'

/** The options of `transaction list`. */
interface TransactionListOptions {
  readonly state?: readonly string[]
  readonly openFor?: string
}

/** Implements `transaction list`: lists transactional IDs with their producers and states. */
async function transactionList(session: CliSession, options: TransactionListOptions): Promise<number> {
  const { io, json, cluster } = session
  const openLongerThanMs = options.openFor === undefined ? null : parseDuration(options.openFor)
  if (options.openFor !== undefined && openLongerThanMs === null)
    throw new CliError(`invalid --open-for '${options.openFor}': expected a duration such as 15m`, EXIT_USAGE)
  const transactions = await listTransactions(cluster, {
    states: options.state ?? [],
    ...(openLongerThanMs === null ? {} : { openLongerThanMs }),
  })
  if (json) {
    for (const { transactionalId, producerId, state, coordinatorId } of transactions)
      await io.out(
        `${JSON.stringify({ transaction: transactionalId, producerId, state, coordinator: coordinatorId })}\n`,
      )
    return EXIT_OK
  }
  if (transactions.length === 0) {
    io.log('no transactions')
    return EXIT_OK
  }
  const rows = transactions.map(({ transactionalId, producerId, state, coordinatorId }) => [
    transactionalId,
    state,
    producerId,
    coordinatorId,
  ])
  const columns = [
    { title: 'TRANSACTION', name: true },
    { title: 'STATE' },
    { title: 'PRODUCER', numeric: true },
    { title: 'COORDINATOR', numeric: true },
  ]
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
}

/** Implements `transaction describe`: prints the state, producer and partitions of one transactional ID. */
async function transactionDescribe(session: CliSession, transactionalId: string): Promise<number> {
  const { io, json, cluster } = session
  const transaction = await describeTransaction(cluster, transactionalId)
  const { state, producerId, producerEpoch, coordinatorId, timeoutMs, startMs, partitions } = transaction
  if (json) {
    await io.out(
      `${JSON.stringify({ transaction: transactionalId, state, producerId, producerEpoch, coordinator: coordinatorId, timeoutMs, startMs, partitions })}\n`,
    )
    return EXIT_OK
  }
  const name = io.stdoutColour ? `\x1b[1m${transactionalId}\x1b[22m` : transactionalId
  const openSince =
    startMs === null
      ? 'not open'
      : `open since ${new Date(startMs).toISOString()} (${formatDuration(Math.max(0, io.environment.wallMs() - startMs))})`
  await io.out(
    `${name}  ${state}, ${openSince}\nproducer ${producerId}, epoch ${producerEpoch}, coordinator ${coordinatorId}, timeout ${formatDuration(timeoutMs)}\n`,
  )
  if (partitions.length === 0) return EXIT_OK
  const rows = partitions.map(({ topic, partition }) => [topic, partition])
  const columns = [{ title: 'TOPIC' }, { title: 'PARTITION', numeric: true }]
  await io.out(`\n${renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour })}`)
  return EXIT_OK
}

/**
 * Implements `transaction producers`: lists a topic's producers and the start offsets of their open
 * transactions.
 */
async function transactionProducers(
  { io, json, cluster }: CliSession,
  topic: string,
  options: { partition?: number; open?: boolean },
): Promise<number> {
  const { partitions } = await findTopic(cluster, topic)
  const selected = partitions.filter(
    ({ index }) => options.partition === undefined || index === options.partition,
  )
  if (selected.length === 0)
    throw new CliError(`topic ${topic} has no partition ${options.partition}`, EXIT_USAGE)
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
  if (json) {
    for (const producer of producers) await io.out(`${JSON.stringify({ topic, ...producer })}\n`)
    return EXIT_OK
  }
  if (producers.length === 0) {
    io.log('no producers')
    return EXIT_OK
  }
  const columns = [
    ...['PARTITION', 'PRODUCER', 'EPOCH', 'SEQUENCE', 'TXN START'].map((title) => ({ title, numeric: true })),
    { title: 'LAST WRITE' },
  ]
  const rows = producers.map((producer) => [
    producer.partition,
    producer.producerId,
    producer.producerEpoch,
    producer.lastSequence,
    producer.transactionStart ?? '-',
    producer.lastTimestampMs < 0 ? '-' : new Date(producer.lastTimestampMs).toISOString(),
  ])
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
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
): Promise<number> {
  const { io, json, cluster } = session
  const { topic, partition, startOffset } = options
  const locationOptionCount = [topic, partition, startOffset].filter((value) => value !== undefined).length
  if (
    (transactionalId === undefined) === (locationOptionCount === 0) ||
    (locationOptionCount !== 0 && locationOptionCount !== 3)
  )
    throw new CliError(
      'specify either a transactional ID, or all of --topic, --partition and --start-offset',
      EXIT_USAGE,
    )
  if (transactionalId !== undefined) return abortById(session, transactionalId)
  const location = { topic: topic!, partition: partition!, startOffset: startOffset! }
  const { producerId, producerEpoch } = await abortHangingTransaction(cluster, location)
  if (json) await io.out(`${JSON.stringify({ ...location, producerId, producerEpoch, aborted: true })}\n`)
  else
    io.log(
      `aborted the transaction of producer ${producerId} that started at offset ${startOffset} in ${topic} [${partition}]`,
    )
  return EXIT_OK
}

async function abortById({ io, json, cluster }: CliSession, transactionalId: string): Promise<number> {
  const { state } = await describeTransaction(cluster, transactionalId)
  const isOpen = state === 'Ongoing'
  if (isOpen) await fenceProducer(cluster, transactionalId)
  if (json) await io.out(`${JSON.stringify({ transaction: transactionalId, state, aborted: isOpen })}\n`)
  else
    io.log(
      isOpen
        ? `aborted transaction ${transactionalId}; its producer is fenced and must be restarted`
        : `nothing to abort: transaction ${transactionalId} is not open (${state})`,
    )
  return EXIT_OK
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
