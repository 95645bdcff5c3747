import { afterEach, describe, expect, it } from 'vitest'
import { ByteBudget } from '../../../src/base/byte-budget.ts'
import { ManualEnvironment } from '../../../src/base/environment.ts'
import { silentLogger } from '../../../src/base/logger.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { produceHandler } from '../../../src/broker/api/data/produce/produce.ts'
import { FileRegionSender } from '../../../src/broker/net/file-region-sender.ts'
import { FrameBufferPool } from '../../../src/broker/net/frame-buffer-pool.ts'
import { KafkaListener } from '../../../src/broker/net/kafka-listener.ts'
import { createDispatcher } from '../../../src/broker/net/request-dispatcher.ts'
import { BrokerOptions } from '../../../src/broker/options/broker-options.ts'
import { topicConfigOf } from '../../../src/broker/options/topic-config.ts'
import { BatchWorkerPool } from '../../../src/broker/partition/batch-worker-pool.ts'
import { STANDALONE_NETWORK } from '../../../src/broker/partition/consensus.ts'
import { PartitionRegistry } from '../../../src/broker/partition/partition-registry.ts'
import { logConfigOf } from '../../../src/broker/partition/topic-to-log-config.ts'
import { API_TABLE, decodeResponse } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import type { ProduceRequest } from '../../../src/protocol/generated/produce-fetch.ts'
import { batchBytes } from '../../../src/protocol/record-batch.ts'
import { decodeRecords, encodeBatch } from '../../../src/protocol/records.ts'
import type { DataDirectory } from '../../../src/storage/directory/data-directory.ts'
import { MemoryFileSystem } from '../../../src/storage/files/memory-file-system.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { openDirectory, TOPIC_ID } from '../../support/fixtures/storage.ts'
import { settled, until } from '../../support/runtime/wait.ts'

/** The byte that fills a frame when it is returned to the pool. No record value consists of it. */
const POISON = 0xee
const VERSION = 9
const PARTITIONS = 2

/**
 * A minimal broker with one topic on an in-memory disk. Its listener overwrites released frames with
 * `POISON`.
 */
class RecyclingBroker {
  readonly memory = new FrameBufferPool({ recycling: true, poisonByte: POISON })
  readonly environment = new ManualEnvironment()
  readonly fileSystem = new MemoryFileSystem()
  readonly budget = new ByteBudget(64 * 1024 * 1024)
  readonly clients: WireClient[] = []
  readonly #registry = new PartitionRegistry({
    nodeId: 1,
    environment: this.environment,
    logger: silentLogger,
    network: STANDALONE_NETWORK,
  })
  #directory: DataDirectory | null = null
  #listener: KafkaListener | null = null

  async start(readsDirectly: boolean): Promise<void> {
    const { environment, memory, budget } = this
    const config = { ...topicConfigOf(new Map(), BrokerOptions.from({})), messageBytesMax: 4 * 1024 * 1024 }
    this.#directory = await openDirectory(this.fileSystem, {
      environment,
      config: logConfigOf(config),
      hooksOf: (topic, index) => this.#registry.hooksOf(topic, index),
    })
    this.#registry.attach(this.#directory)
    const replicas = Array.from({ length: PARTITIONS }, (_, index) => ({
      index,
      self: '1',
      voters: ['1'],
      isPreferred: true,
    }))
    const topic = { name: 't', id: TOPIC_ID, replicas, internal: false, config }
    await this.#registry.open([topic])
    const verifier = { admit: async () => ({ error: 'NONE', missing: [] }) as const }
    const handlers = {
      Produce: produceHandler(this.#registry, verifier, new BatchWorkerPool(), this.environment),
    }
    this.#listener = new KafkaListener({
      name: 'PLAINTEXT',
      host: '127.0.0.1',
      port: 0,
      dispatcher: createDispatcher({ handlers, environment, logger: silentLogger }),
      budget,
      memory,
      readsDirectly,
      sender: new FileRegionSender(null),
      environment,
      logger: silentLogger,
    })
    await this.#listener.listen()
  }

  async connect(): Promise<WireClient> {
    const client = await WireClient.open(this.#listener!.port)
    this.clients.push(client)
    return client
  }

  /** The value of each single-record batch in partition `index`. Throws on an incomplete batch. */
  values(index: number): string[] {
    const { log } = this.#registry.get('t', index)!
    const bytes = this.fileSystem.peek(`${log.path}/${'0'.repeat(20)}.log`).subarray(0, log.sizeBytes)
    const values: string[] = []
    for (let at = 0; at < bytes.length; ) {
      const end = at + batchBytes(bytes, at)
      if (end <= at || end > bytes.length) throw new Error(`no batch at ${at} of partition ${index}`)
      values.push(decodeRecords(bytes.subarray(at, end)).map(({ value }) => value!.toString())[0]!)
      at = end
    }
    return values
  }

  async stop(): Promise<void> {
    for (const client of this.clients) client.close()
    const closed = this.#listener!.close(0)
    this.environment.advance(0)
    await closed
    this.#registry.close()
    await this.#directory!.close()
  }
}

function request(values: readonly string[], acks: number, timeoutMs = 30_000): ProduceRequest {
  const partitionData = values.map((value, index) => ({
    index,
    records: encodeBatch({ records: [{ timestamp: 1, key: null, value: Buffer.from(value) }] }),
  }))
  return {
    transactionalId: null,
    acks,
    timeoutMs,
    topicData: [{ name: 't', topicId: ZERO_UUID, partitionData }],
  }
}

async function errorsOf(sent: ReturnType<WireClient['send']>): Promise<number[]> {
  const { responses } = decodeResponse(API_TABLE.Produce, VERSION, sent.correlationId, await sent.frame)
  return responses[0]!.partitionResponses.map(({ errorCode }) => errorCode)
}

/** Builds a unique value of `bytes` bytes by repeating `id`. */
function textOf(id: string, bytes: number): string {
  return `${id}:`.repeat(Math.ceil(bytes / (id.length + 1))).slice(0, bytes)
}

let broker: RecyclingBroker

afterEach(() => broker.stop())

describe.each([
  ['read directly', true],
  ['read through the stream', false],
])('request frames %s', (_, readsDirectly) => {
  it('are not reused until their records are written to the log (CVE-2026-35554)', async () => {
    broker = new RecyclingBroker()
    await broker.start(readsDirectly)
    const random = new ManualEnvironment({ seed: 11 })
    const randomInt = (count: number): number => Math.floor(random.random() * count)
    broker.fileSystem.delay = () => settled(randomInt(4))
    const expected = [new Set<string>(), new Set<string>()]
    const possible = new Set<string>()
    const runClient = async (name: string): Promise<void> => {
      const client = await broker.connect()
      const responses: Promise<void>[] = []
      for (let count = 0; count < 40; count++) {
        const acks = [1, -1, 0][randomInt(3)]!
        const bytes = [200, 20_000, 70_000, 300_000, 1_300_000][randomInt(5)]!
        const values = [0, 1].map((index) => textOf(`${name}-${count}-${index}`, bytes - randomInt(100)))
        for (const value of values) possible.add(value)
        if (acks === 0) {
          client.sendOneWay('Produce', VERSION, request(values, 0))
        } else {
          const sent = client.send('Produce', VERSION, request(values, acks))
          const keep = () => values.forEach((value, index) => void expected[index]!.add(value))
          responses.push(
            errorsOf(sent).then(
              (errors) => errors.every((code) => code === 0) && keep(),
              () => {},
            ) as never,
          )
        }
        if (randomInt(3) === 0) await settled(randomInt(20))
        if (name === 'leaving' && count === 25) client.close()
      }
      await Promise.all(responses)
    }
    await Promise.all(['first', 'second', 'leaving'].map(runClient))
    for (const client of broker.clients) client.close()
    await until(() => broker.budget.usedBytes === 0)
    for (const [index, acknowledged] of expected.entries()) {
      const values = broker.values(index)
      expect(values.filter((value) => !possible.has(value))).toEqual([])
      expect([...acknowledged].filter((value) => !values.includes(value))).toEqual([])
      expect(new Set(values).size).toBe(values.length)
    }
    expect(broker.memory.reusedCount).toBeGreaterThan(10)
  })

  it('are never reused if the response is sent before their records are written', async () => {
    broker = new RecyclingBroker()
    await broker.start(readsDirectly)
    const client = await broker.connect()
    const written = textOf('written', 200_000)
    expect(await errorsOf(client.send('Produce', VERSION, request([written], -1)))).toEqual([0])
    expect(broker.memory.idleBytes).toBeGreaterThan(0)
    let releaseDisk = () => {}
    const disk = new Promise<void>((resolve) => {
      releaseDisk = resolve
    })
    broker.fileSystem.delay = () => disk
    const values = ['late', 'later'].map((id) => textOf(id, 200_000))
    const late = values.map((value) => client.send('Produce', VERSION, request([value], -1, 1000)))
    await until(() => broker.budget.usedBytes > 400_000)
    await settled(10)
    broker.environment.advance(1100)
    for (const sent of late) expect(await errorsOf(sent)).toEqual([ERROR_CODES.REQUEST_TIMED_OUT])
    await until(() => broker.budget.usedBytes === 0)
    const { idleBytes } = broker.memory
    const next = client.send('Produce', VERSION, request([textOf('next', 200_000)], 1))
    await until(() => broker.budget.usedBytes > 0)
    await settled(10)
    releaseDisk()
    expect(await errorsOf(next)).toEqual([0])
    expect(broker.values(0)).toEqual([written, ...values, textOf('next', 200_000)])
    expect(broker.memory.idleBytes).toBeGreaterThan(idleBytes)
  })
})
