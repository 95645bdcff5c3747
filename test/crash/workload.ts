import { join } from 'node:path'
import { type Consumer, type Kafka, Partitioners } from 'kafkajs'
import { Producer } from '../../src/client/producer.ts'
import { Child } from '../support/child.ts'
import { openKafkajs } from '../support/client-security.ts'
import { clientProgram } from '../support/clients.ts'
import { openCluster } from '../support/open-cluster.ts'
import { sleep } from '../support/turns.ts'
import { type CrashEvent, parseValue, writeKey, writeValue } from './history.ts'

/** Something that loads the broker through its crashes until it is told to stop. */
export interface Workload {
  readonly name: string
  /** Sends nothing new, and resolves when everything that was sent is settled. */
  stop(): Promise<void>
}

/** The topic that a workload works on, and the history that it tells what happens. */
export interface Target {
  /** HOST:PORT of some brokers, with commas. */
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  readonly record: (event: CrashEvent) => void
  /** Records that a producer sends in 20 ms where it can choose (default 20). */
  readonly recordsPerTick?: number
  /** A directory where clients of librdkafka write what they do, and what they are answered. */
  readonly logs?: string
}

const TICK_MS = 20
const RECORDS_PER_TICK = 20
const OUTSTANDING_MAX = 1000
const COORDINATOR_TRIES = 200
const COORDINATOR_WAIT_MS = 50

/** librdkafka's idempotent producer, by way of Python. */
export function librdkafkaProducer(target: Target, python: string): Workload {
  const producer = 'librdkafka'
  const { bootstrap, topic, partitions, record, recordsPerTick = RECORDS_PER_TICK } = target
  const rate = String((1000 / TICK_MS) * recordsPerTick)
  const program = clientProgram('idempotent-producer.py', 'crash')
  const child = new Child(
    python,
    [program, bootstrap, topic, String(partitions), rate, ...logOf(target, producer)],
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
  return running(producer, child, record)
}

/** The idempotent producer of src/client. */
export async function ownProducer(target: Target): Promise<Workload> {
  const producer = 'own'
  const { bootstrap, topic, partitions, record, recordsPerTick = RECORDS_PER_TICK } = target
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
  }, TICK_MS)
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
 * kafkajs does not refresh its metadata after a request timeout. With its defaults, it retries a frozen leader until the
 * metadata expires, five minutes later.
 */
const FAILOVER_MS = 5_000

/** kafkajs's idempotent producer: one batch at a time for each partition in turn. */
export async function kafkajsProducer(target: Target): Promise<Workload> {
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
      const [answer] = await producer.send({ topic, acks: -1, messages })
      const base = Number(answer!.baseOffset)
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
      await sleep(5)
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
export async function committingConsumer(target: Target, groupId: string): Promise<Workload> {
  const { bootstrap, topic, record } = target
  const consumer: Consumer = kafkajsClient(bootstrap).consumer({
    groupId,
    heartbeatInterval: 300,
    sessionTimeout: 10_000,
    maxWaitTimeInMs: 100,
    retry: { ...RETRY, restartOnFailure: async () => true },
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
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
  })
  return {
    name: 'consumer',
    stop: async () => await consumer.disconnect(),
  }
}

/** A consumer of librdkafka that does the same, and finds its group wherever that is led. */
export function librdkafkaConsumer(target: Target, groupId: string, python: string): Workload {
  const { bootstrap, topic, record } = target
  const program = clientProgram('committing-consumer.py', 'crash')
  const child = new Child(python, [program, bootstrap, topic, groupId, ...logOf(target, 'consumer')], {
    onLine(line) {
      const [kind, partitionText, offsetText, name = ''] = line.split(' ')
      const place = { partition: Number(partitionText), offset: Number(offsetText) }
      if (kind === 't') record({ kind: 'commit-sent', ...place })
      else if (kind === 'k') record({ kind: 'commit-acked', ...place })
      else {
        const [producer = '', writtenTo, sequence] = name.split(':')
        record({
          kind: 'consumed',
          ...place,
          producer,
          partition: Number(writtenTo),
          sequence: Number(sequence),
        })
      }
    },
  })
  return running('consumer', child, record)
}

const logOf = ({ logs }: Target, client: string): string[] =>
  logs === undefined ? [] : [join(logs, `client-${client}.log`)]

/** A client of librdkafka: stopping ends its input and waits until it has done what was left. Tells when it ends before. */
function running(name: string, child: Child, record: Target['record']): Workload {
  let isStopping = false
  void child.exited.then(({ code, signal, stderr }) => {
    if (!isStopping) record({ kind: 'client-ended', client: name, reason: `${code ?? signal}, ${stderr}` })
  })
  return {
    name,
    async stop() {
      isStopping = true
      child.process.stdin!.end()
      const { code, stderr } = await child.exited
      if (code !== 0) throw new Error(`the ${name} of librdkafka ended with ${code}: ${stderr}`)
    },
  }
}

/** The group's committed offset of each partition, -1 where there is none. Waits until the coordinator is there. */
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
        const [answer] = await admin.fetchOffsets({ groupId, topics: [topic] })
        return new Map(answer!.partitions.map(({ partition, offset }) => [partition, Number(offset)]))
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

/** The end offset of each partition. kafkajs does not retry this call when a leader changes, so this function does. */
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

/** Every record of the topic, by partition, from the first to the end as it is now. */
export async function readWhole(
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
  const consumer = kafka.consumer({ groupId: `${topic}-reader`, maxWaitTimeInMs: 100 })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await new Promise<void>((resolve, reject) => {
    consumer.on('consumer.crash', ({ payload }) => reject(payload.error))
    const eachBatch = async ({ batch }: { batch: { partition: number; messages: readonly Read[] } }) => {
      const found = records.get(batch.partition)!
      for (const { offset, value } of batch.messages)
        found.push({ offset: Number(offset), value: String(value) })
      if (found.at(-1)!.offset + 1 >= ends.get(batch.partition)!) unread.delete(batch.partition)
      if (unread.size === 0) resolve()
    }
    consumer.run({ autoCommit: false, eachBatch }).catch(reject)
  })
  await consumer.disconnect()
  return records
}

interface Read {
  readonly offset: string
  readonly value: Buffer | null
}
