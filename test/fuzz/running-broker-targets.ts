import { connect, type Socket } from 'node:net'
import { ZERO_UUID } from '../../src/base/uuid.ts'
import { API_TABLE, type Api, encodeRequest } from '../../src/protocol/api.ts'
import {
  batchBytes,
  batchRecordCount,
  isBatchCrcValid,
  validateBatchHeader,
} from '../../src/protocol/record-batch.ts'
import { UnwritableError } from '../../src/protocol/writer.ts'
import { MemoryBroker } from '../support/brokers/memory-broker.ts'
import { batchOf, offsetAt, produce } from '../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../support/clients/wire-client.ts'
import { recordingLogger } from '../support/fakes/recording-logger.ts'
import { nextTurn } from '../support/runtime/wait.ts'
import { messageOf } from './decoders.ts'
import { type Dictionary, randomFields } from './kafka-message-generator.ts'
import { mutated } from './mutate-bytes.ts'
import type { Random } from './random.ts'
import { hostileBatch, recordsOf } from './record-batch-generator.ts'
import { checkNoExceptionLogged, type FuzzInputs, type FuzzTarget, invariant } from './target.ts'

const TOPIC = 'topic'
const COMPACTED = 'compacted'
/** A topic whose batches the broker recompresses. */
const COMPRESSED = 'packed'
/** The broker is replaced after this many iterations, which bounds its state and shutdown time. */
const RESTART_ITERATIONS = 1500
/** The number of event loop iterations that a client waits for a response. */
const TURNS_MAX = 40
const SOFTWARE = { clientSoftwareName: 'neighbour', clientSoftwareVersion: '1' }

const DICTIONARY: Dictionary = {
  texts: [
    TOPIC,
    COMPACTED,
    COMPRESSED,
    'group',
    'member',
    'range',
    'consumer',
    'txn',
    '',
    '1',
    'retention.ms',
    'cleanup.policy',
    '-1',
  ],
  ids: [ZERO_UUID],
  records: hostileBatch,
}

/** A listening broker, a well-behaved client and the supported APIs. */
interface BrokerInstance {
  readonly broker: MemoryBroker
  readonly healthyClient: WireClient
  readonly apis: readonly Api[]
  readonly lines: readonly string[]
  iterations: number
}

/** The broker that the live fuzz targets share. */
export class LiveBroker {
  #instance: BrokerInstance | null = null

  async get(): Promise<BrokerInstance> {
    if (this.#instance !== null && this.#instance.iterations++ >= RESTART_ITERATIONS) await this.close()
    this.#instance ??= await startBroker()
    return this.#instance
  }

  async close(): Promise<void> {
    const instance = this.#instance
    this.#instance = null
    await instance?.broker.stop()
  }
}

async function startBroker(): Promise<BrokerInstance> {
  const settings = { 'max.broker.partitions': '200', 'auto.create.topics.enable': 'false' }
  const { logger, lines } = recordingLogger('error')
  const broker = await MemoryBroker.start(settings, { logger })
  const healthyClient = await broker.connect()
  await prepare(broker, healthyClient)
  const { apiKeys } = await healthyClient.call('ApiVersions', 3, SOFTWARE)
  const keys = new Set(apiKeys.map(({ apiKey }) => apiKey))
  const apis = (Object.values(API_TABLE) as Api[]).filter(({ key }) => keys.has(key))
  invariant(
    apis.length > 0 && apis.length === apiKeys.length,
    'every advertised API must be in the API table',
  )
  return { broker, healthyClient, apis, lines, iterations: 0 }
}

async function prepare(broker: MemoryBroker, healthyClient: WireClient): Promise<void> {
  await broker.createTopic(healthyClient, TOPIC, {}, 2)
  await broker.createTopic(healthyClient, COMPACTED, { 'cleanup.policy': 'compact' })
  await broker.createTopic(healthyClient, COMPRESSED, { 'compression.type': 'gzip' })
  invariant(
    (await produce(healthyClient, TOPIC, batchOf(['first']))).errorCode === 0,
    'a valid record must be accepted',
  )
}

/** Sends valid requests, mutated requests and random bytes to a running broker, each on a new connection. */
export class LiveTarget implements FuzzTarget {
  readonly name = 'live'
  readonly weight = 8
  readonly #live: LiveBroker

  constructor(live: LiveBroker) {
    this.#live = live
  }

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    const instance = await this.#live.get()
    const { label, bytes } = hostileStream(random, instance.apis)
    inputs.set(label, bytes)
    const end = await send(random, instance.broker.port, bytes)
    const { errorCode } = await instance.healthyClient.call('ApiVersions', 3, SOFTWARE)
    invariant(errorCode === 0, 'the broker must still serve other clients')
    checkNoExceptionLogged(instance.lines)
    return `${label} ${end}`
  }

  close(): Promise<void> {
    return this.#live.close()
  }
}

function hostileStream(random: Random, apis: readonly Api[]): { label: string; bytes: Buffer } {
  if (random.chance(0.03)) return { label: 'garbage', bytes: random.bytes(1 + random.length(400)) }
  const { label, frame } = randomRequest(random, apis)
  if (random.chance(0.5)) return { label, bytes: frame }
  if (random.chance(0.5)) {
    const body = mutated(random, frame.subarray(4))
    const size = Buffer.alloc(4)
    size.writeInt32BE(body.length)
    return { label: `${label} mutated body`, bytes: Buffer.concat([size, body]) }
  }
  if (random.chance(0.4)) return { label: `${label} mutated frame`, bytes: mutated(random, frame) }
  const more = Array.from({ length: 1 + random.below(4) }, () => randomRequest(random, apis).frame)
  return { label: `${label} pipelined`, bytes: Buffer.concat([frame, ...more]) }
}

function randomRequest(random: Random, apis: readonly Api[]): { label: string; frame: Buffer } {
  for (;;) {
    const api = random.pick(apis)
    const version = api.versionMin + random.below(api.versionMax - api.versionMin + 1)
    const request = randomFields(random, messageOf(`${api.name}Request`).fields, version, DICTIONARY)
    try {
      const { pieces } = encodeRequest(api, version, random.below(1000), 'fuzz', request as never)
      return { label: `${api.name} ${version}`, frame: Buffer.concat(pieces as Buffer[]) }
    } catch (error) {
      if (!(error instanceof UnwritableError)) throw error
    }
  }
}

/** Sends the bytes in random chunks, waits briefly for a response, and returns an outcome label. */
async function send(random: Random, port: number, bytes: Buffer): Promise<string> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  let received = 0
  let isClosed = false
  socket.on('error', () => {})
  socket.on('close', () => {
    isClosed = true
  })
  socket.on('data', (chunk) => {
    received += chunk.length
  })
  for (let position = 0; position < bytes.length && !isClosed; ) {
    const end = random.chance(0.7) ? bytes.length : position + 1 + random.below(bytes.length - position)
    socket.write(bytes.subarray(position, end))
    position = end
    if (position < bytes.length) await nextTurn()
  }
  if (random.chance(0.1)) socket.end()
  for (let turns = 0; turns < TURNS_MAX && received === 0 && !isClosed; turns++) await nextTurn()
  const end = received > 0 ? 'answered' : isClosed ? 'closed' : 'waited'
  await disconnect(random, socket)
  return end
}

async function disconnect(random: Random, socket: Socket): Promise<void> {
  if (random.chance(0.2)) socket.resetAndDestroy()
  else socket.destroy()
  await nextTurn()
}

/**
 * Fuzzes Produce on a running broker. Only valid batches may be accepted, and rejected ones must append
 * nothing.
 */
export class ProduceTarget implements FuzzTarget {
  readonly name = 'produce'
  readonly weight = 3
  readonly #live: LiveBroker

  constructor(live: LiveBroker) {
    this.#live = live
  }

  async run(random: Random, inputs: FuzzInputs): Promise<string> {
    const { broker, healthyClient } = await this.#live.get()
    const topic = random.pick([TOPIC, COMPACTED, COMPRESSED])
    const batch = hostileBatch(random)
    inputs.set(topic, batch)
    const before = await endOffset(healthyClient, topic)
    if (before === null) {
      // Another target has deleted the topic.
      await this.#live.close()
      return 'topic deleted'
    }
    const { errorCode } = await produce(healthyClient, topic, batch, { version: 9 })
    const after = await endOffset(healthyClient, topic)
    if (errorCode === 0) {
      invariant(
        validateBatchHeader(batch, 0, batch.length) === null &&
          batchBytes(batch, 0) === batch.length &&
          isBatchCrcValid(batch, 0),
        'an invalid batch was accepted',
      )
      invariant(recordsOf(batch)?.length === batchRecordCount(batch, 0), 'an undecodable batch was accepted')
      invariant(after! >= before, 'the end offset decreased')
    } else if (after !== before) {
      // An earlier request that the fuzzer did not await may have appended. Retry once to rule that out.
      const retry = await produce(healthyClient, topic, batch, { version: 9 })
      const end = await endOffset(healthyClient, topic)
      invariant(
        retry.errorCode === 0 || end === after,
        `a rejected batch (error ${errorCode}) changed the end offset`,
      )
    }
    invariant(broker.port > 0, 'the broker must still be listening')
    return `${topic} error ${errorCode}`
  }

  close(): Promise<void> {
    return this.#live.close()
  }
}

const LATEST = -1

async function endOffset(client: WireClient, topic: string): Promise<number | null> {
  const { errorCode, offset } = await offsetAt(client, topic, LATEST)
  return errorCode === 0 ? offset : null
}
