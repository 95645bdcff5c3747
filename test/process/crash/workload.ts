import { join } from 'node:path'
import { type Consumer, type Kafka, Partitioners } from 'kafkajs'
import { Producer } from '../../../src/kafka-client/produce/producer.ts'
import { openKafkajs } from '../../support/clients/client-security.ts'
import { openCluster } from '../../support/clients/connect-kafka-client.ts'
import { clientProgram } from '../../support/clients/external-clients.ts'
import { Child } from '../../support/runtime/child-process.ts'
import { sleep } from '../../support/runtime/wait.ts'
import { type CrashEvent, parseValue, writeKey, writeValue } from './history.ts'

/** A client that keeps running through broker crashes until it is stopped. */
export interface Workload {
  readonly name: string
  /** Stops sending, and resolves when all in-flight requests have completed. */
  stop(): Promise<void>
}

/** The topic that a workload uses, and the callback that records its events. */
export interface WorkloadTarget {
  /** Comma-separated HOST:PORT addresses. */
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  readonly record: (event: CrashEvent) => void
  /** Records per tick, for producers with an adjustable rate. Default: 20. */
  readonly recordsPerTick?: number
  /** The pause between a producer's batches. Default: 20 ms, or 5 ms for kafkajs. */
  readonly tickMs?: number
  /** The directory for the librdkafka client logs. */
  readonly logs?: string
}

const TICK_MS = 20
const RECORDS_PER_TICK = 20
const OUTSTANDING_MAX = 1000
const COORDINATOR_TRIES = 200
const COORDINATOR_WAIT_MS = 50

/** librdkafka's idempotent producer, run through Python. */
export function librdkafkaProducer(target: WorkloadTarget, python: string): Workload {
  const producer = 'librdkafka'
  const { bootstrap, topic, partitions, record, recordsPerTick = RECORDS_PER_TICK, tickMs = TICK_MS } = target
  const rate = String(Math.ceil((1000 / tickMs) * recordsPerTick))
  const program = clientProgram('idempotent-producer.py', 'process/crash')
  const child = new Child(
    python,
    [program, bootstrap, topic, String(partitions), rate, ...logArgs(target, producer)],
    {
      onLine(line) {
        const [kind, partitionText, sequenceText, rest = ''] = line.split(' ', 4)
        const base = { producer, partition: Number(partitionText), sequence: Number(sequenceText) }
        if (kind === 's') record({ kind: 'sent', ...base })
        else if (kind === 'a') record({ kind: 'acked', ...base, offset: Number(rest) })
        else if (kind === 'f') record({ kind: 'failed', ...base, error: line })
      },
    },
  )
  return childWorkload(producer, child, record)
}

/** The idempotent producer of src/kafka-client. */
export async function millraceProducer(target: WorkloadTarget): Promise<Workload> {
  const producer = 'own'
  const { bootstrap, topic, partitions, record, recordsPerTick = RECORDS_PER_TICK, tickMs = TICK_MS } = target
  const cluster = await openCluster(bootstrap)
  const client = new Producer(cluster, { idempotent: true, deliveryTimeoutMs: 600_000, compression: 'gzip' })
  const sequences = new Array<number>(partitions).fill(0)
  let outstanding = 0
  let turn = 0
  const send = async (): Promise<void> => {
    const partition = turn++ % partitions
    const sequence = sequences[partition]!++
    const written = { producer, partition, sequence }
    record({ kind: 'sent', ...written })
    outstanding++
    try {
      const key = Buffer.from(writeKey(written))
      const value = Buffer.from(writeValue(written))
      const { offset } = await client.send(topic, { key, value, partition })
      record({ kind: 'acked', ...written, offset })
    } catch (error) {
      record({ kind: 'failed', ...written, error: String(error) })
    }
    outstanding--
  }
  const ticker = setInterval(() => {
    for (let index = 0; index < recordsPerTick && outstanding < OUTSTANDING_MAX; index++) void send()
  }, tickMs)
  return {
    name: producer,
    async stop() {
      clearInterval(ticker)
      await client.close()
      cluster.close()
    },
  }
}

const RETRY = { initialRetryTime: 50, maxRetryTime: 300, factor: 0, multiplier: 1, retries: 100_000 }

function kafkajsClient(bootstrap: string): Kafka {
  return openKafkajs({ brokers: bootstrap.split(','), retry: RETRY })
}

/**
 * The request timeout and maximum metadata age for kafkajs. It does not refresh metadata after a request
 * timeout, so by default it retries a frozen leader for five minutes.
 */
const FAILOVER_MS = 5_000

/** kafkajs reports a connection reset during SASL as an authentication failure, and does not retry it. */
async function retryInterruptedLogin<Result>(send: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await send()
    } catch (error) {
      if (!/authentication failed: (Connection error|Not connected)/.test(String(error))) throw error
    }
  }
}

/** kafkajs's idempotent producer: one batch at a time for each partition in turn. */
export async function kafkajsProducer(target: WorkloadTarget): Promise<Workload> {
  const name = 'kafkajs'
  const { bootstrap, topic, partitions, record } = target
  const config = { brokers: bootstrap.split(','), retry: RETRY, requestTimeout: FAILOVER_MS }
  const producer = openKafkajs(config).producer({
    idempotent: true,
    metadataMaxAge: FAILOVER_MS,
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  const sequences = new Array<number>(partitions).fill(0)
  let stopped = false
  const sendBatch = async (partition: number): Promise<void> => {
    const batch = Array.from({ length: 10 }, () => ({
      producer: name,
      partition,
      sequence: sequences[partition]!++,
    }))
    for (const written of batch) record({ kind: 'sent', ...written })
    try {
      const messages = batch.map((written) => ({
        partition,
        key: writeKey(written),
        value: writeValue(written),
      }))
      const [response] = await retryInterruptedLogin(() => producer.send({ topic, acks: -1, messages }))
      const base = Number(response!.baseOffset)
      batch.forEach((written, index) => {
        record({ kind: 'acked', ...written, offset: base < 0 ? -1 : base + index })
      })
    } catch (error) {
      for (const written of batch) record({ kind: 'failed', ...written, error: String(error) })
    }
  }
  const loop = (async () => {
    for (let turn = 0; !stopped; turn++) {
      await sendBatch(turn % partitions)
      await sleep(target.tickMs ?? 5)
    }
  })()
  return {
    name,
    async stop() {
      stopped = true
      await loop
      await producer.disconnect()
    },
  }
}

/** A kafkajs consumer, alone in its group, that commits after every batch and waits for the commit. */
export async function committingConsumer(target: WorkloadTarget, groupId: string): Promise<Workload> {
  const { bootstrap, topic, record } = target
  const consumer: Consumer = kafkajsClient(bootstrap).consumer({
    groupId,
    heartbeatInterval: 300,
    sessionTimeout: 10_000,
    maxWaitTimeInMs: 100,
    // kafkajs sends no heartbeat while it decompresses a response. With the default of 1 MiB, a backlog of small
    // batches can take longer than the session timeout, and the consumer never commits again.
    maxBytesPerPartition: 64 * 1024,
    retry: { ...RETRY, restartOnFailure: async () => true },
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  const config: Parameters<Consumer['run']>[0] = {
    autoCommit: false,
    eachBatchAutoResolve: false,
    async eachBatch({ batch: { partition, messages }, resolveOffset }) {
      for (const { offset, value } of messages) {
        const written = parseValue(String(value)) ?? { producer: 'nobody', partition, sequence: -1 }
        record({ kind: 'consumed', ...written, offset: Number(offset) })
      }
      const next = Number(messages.at(-1)!.offset) + 1
      record({ kind: 'commit-sent', partition, offset: next })
      await consumer.commitOffsets([{ topic, partition, offset: String(next) }])
      record({ kind: 'commit-acked', partition, offset: next })
      resolveOffset(messages.at(-1)!.offset)
    },
  }
  consumer.on('consumer.crash', ({ payload: { restart, error } }) => {
    if (restart) return
    const end = (reason: unknown) =>
      record({ kind: 'client-ended', client: 'consumer', reason: String(reason) })
    // If a commit returns UNKNOWN_MEMBER_ID, as after a session timeout, kafkajs gives up instead of joining again.
    if (error.message.includes('not aware of this member')) consumer.run(config).catch(end)
    else end(error)
  })
  await consumer.run(config)
  return {
    name: 'consumer',
    stop: async () => await consumer.disconnect(),
  }
}

/** A librdkafka consumer that commits after every batch and follows coordinator changes. */
export function librdkafkaConsumer(target: WorkloadTarget, groupId: string, python: string): Workload {
  const { bootstrap, topic, record } = target
  const program = clientProgram('committing-consumer.py', 'process/crash')
  const child = new Child(python, [program, bootstrap, topic, groupId, ...logArgs(target, 'consumer')], {
    onLine(line) {
      const [kind, partitionText, offsetText, name = ''] = line.split(' ')
      const position = { partition: Number(partitionText), offset: Number(offsetText) }
      if (kind === 't') record({ kind: 'commit-sent', ...position })
      else if (kind === 'k') record({ kind: 'commit-acked', ...position })
      else {
        const [producer = '', writtenTo, sequence] = name.split(':')
        record({
          kind: 'consumed',
          ...position,
          producer,
          partition: Number(writtenTo),
          sequence: Number(sequence),
        })
      }
    },
  })
  return childWorkload('consumer', child, record)
}

const logArgs = ({ logs }: WorkloadTarget, client: string): string[] =>
  logs === undefined ? [] : [join(logs, `client-${client}.log`)]

/**
 * Wraps a librdkafka client process. `stop` closes its stdin and waits for it to finish. An earlier exit is
 * recorded as an event.
 */
function childWorkload(name: string, child: Child, record: WorkloadTarget['record']): Workload {
  let isStopping = false
  // Without a broker, librdkafka can block forever, and the client would not notice that its stdin has closed.
  const kill = () => child.process.kill('SIGKILL')
  process.once('exit', kill)
  void child.exited.then(({ code, signal, stderr }) => {
    process.off('exit', kill)
    if (!isStopping) record({ kind: 'client-ended', client: name, reason: `${code ?? signal}, ${stderr}` })
  })
  return {
    name,
    async stop() {
      isStopping = true
      child.process.stdin!.end()
      const { code, stderr } = await child.exited
      if (code !== 0) throw new Error(`${name} exited: ${code}, ${stderr}`)
    },
  }
}

/**
 * Returns the group's committed offset per partition, or -1 if there is none. Retries until the coordinator
 * is available.
 */
export async function readCommitted(
  bootstrap: string,
  groupId: string,
  topic: string,
): Promise<Map<number, number>> {
  const admin = kafkajsClient(bootstrap).admin()
  await admin.connect()
  try {
    for (let tries = 0; ; tries++) {
      try {
        const [response] = await admin.fetchOffsets({ groupId, topics: [topic] })
        return new Map(response!.partitions.map(({ partition, offset }) => [partition, Number(offset)]))
      } catch (error) {
        if ((error as { retriable?: boolean }).retriable !== true || tries === COORDINATOR_TRIES) throw error
        await sleep(COORDINATOR_WAIT_MS)
      }
    }
  } finally {
    await admin.disconnect()
  }
}

const END_OFFSETS_ATTEMPTS = 100
const END_OFFSETS_BACKOFF_MS = 200

/**
 * The end offset of each partition. kafkajs does not retry this call when a leader changes, so this function
 * does.
 */
async function endOffsets(bootstrap: string, topic: string): Promise<Map<number, number>> {
  for (let attempt = 1; ; attempt++) {
    const admin = kafkajsClient(bootstrap).admin()
    try {
      await admin.connect()
      const offsets = await admin.fetchTopicOffsets(topic)
      return new Map(offsets.map(({ partition, high }) => [partition, Number(high)]))
    } catch (error) {
      if (attempt === END_OFFSETS_ATTEMPTS || !(error as { retriable?: boolean }).retriable) throw error
    } finally {
      await admin.disconnect()
    }
    await sleep(END_OFFSETS_BACKOFF_MS)
  }
}

/** Reads a topic from the start to its current end, by partition. */
export async function readAllRecords(
  bootstrap: string,
  topic: string,
): Promise<Map<number, { offset: number; value: string }[]>> {
  const kafka = kafkajsClient(bootstrap)
  const ends = await endOffsets(bootstrap, topic)
  const records = new Map(
    [...ends.keys()].map((partition) => [partition, [] as { offset: number; value: string }[]]),
  )
  const unread = new Set([...ends].filter(([, end]) => end > 0).map(([partition]) => partition))
  if (unread.size === 0) return records
  // By default, five failed fetches end the consumer, which an outage of the archive exceeds.
  const retry = { ...RETRY, retries: 400 }
  const consumer = kafka.consumer({ groupId: `${topic}-reader`, maxWaitTimeInMs: 100, retry })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await new Promise<void>((resolve, reject) => {
    consumer.on('consumer.crash', ({ payload: { error, restart } }) => {
      // kafkajs retries a JoinGroup to a coordinator that has moved or is loading only by restarting the consumer.
      if (!restart || !error.message.includes('coordinator')) reject(error)
    })
    // After a leader change, kafkajs rejoins its group and reads every partition from the start again.
    let joinCount = 0
    consumer.on('consumer.group_join', () => joinCount++)
    const eachBatch = async ({
      batch,
    }: {
      batch: { partition: number; messages: readonly FetchedMessage[] }
    }) => {
      const found = records.get(batch.partition)!
      const readUpTo = joinCount > 1 ? (found.at(-1)?.offset ?? -1) : -1
      for (const { offset, value } of batch.messages)
        if (Number(offset) > readUpTo) found.push({ offset: Number(offset), value: String(value) })
      if (found.at(-1)!.offset + 1 >= ends.get(batch.partition)!) unread.delete(batch.partition)
      if (unread.size === 0) resolve()
    }
    consumer.run({ autoCommit: false, eachBatch }).catch(reject)
  })
  await consumer.disconnect()
  return records
}

interface FetchedMessage {
  readonly offset: string
  readonly value: Buffer | null
}
