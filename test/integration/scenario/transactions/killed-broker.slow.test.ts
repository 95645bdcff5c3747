import { describe, expect, it } from 'vitest'
import type { ErrorName } from '../../../../src/protocol/error-codes.ts'
import { MemoryFileSystem } from '../../../../src/storage/files/memory-file-system.ts'
import { MemoryBroker } from '../../../support/brokers/memory-broker.ts'
import { committedValues } from '../../../support/clients/committed-values.ts'
import { TransactionalClient } from '../../../support/clients/transactional-client.ts'
import { settled } from '../../../support/runtime/wait.ts'

const TOPICS = ['a', 'b'] as const
const GROUP_ID = 'copiers'

/** `kill` ends the process. `crash` is a power loss, which also drops unsynced data. */
type FailureMode = 'kill' | 'crash'
/** The transaction protocol version. Version 2 bumps the epoch for every transaction (KIP-890). */
type TransactionVersion = 1 | 2

const SETTINGS = { 'offsets.topic.num.partitions': '1', 'transaction.state.log.num.partitions': '1' }

/** Errors from a coordinator that is not ready yet. */
const RETRIABLE: ReadonlySet<string> = new Set([
  'CONCURRENT_TRANSACTIONS',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
  'UNSTABLE_OFFSET_COMMIT',
])

/** A broker on an in-memory disk, with a client that writes records and offsets in transactions. */
class Copier {
  readonly #broker: MemoryBroker
  readonly #client: TransactionalClient
  readonly #version: TransactionVersion
  #sequence = 0

  private constructor(broker: MemoryBroker, client: TransactionalClient, version: TransactionVersion) {
    this.#broker = broker
    this.#client = client
    this.#version = version
  }

  static async start(fileSystem: MemoryFileSystem, version: TransactionVersion): Promise<Copier> {
    const broker = await MemoryBroker.start(SETTINGS, { fileSystem })
    return new Copier(broker, new TransactionalClient(await broker.connect(), 'copier'), version)
  }

  async createTopics(): Promise<void> {
    for (const topic of TOPICS) await this.#broker.createTopic(this.#client.wire, topic)
    await this.#client.findCoordinators(GROUP_ID)
  }

  /** Takes over the transactional ID. Resolves once its open transaction, if any, is complete. */
  async init(): Promise<void> {
    await retryUntilSuccess(async () => (await this.#client.init()).error)
    this.#sequence = 0
  }

  /**
   * Writes one record to each topic and one offset, as one transaction; resolves when its end is
   * acknowledged.
   */
  async copy(value: string, offset: number, isCommit: boolean): Promise<void> {
    const client = this.#client
    if (this.#version === 1) {
      await retryUntilSuccess(async () => (await client.addPartitions({ a: [0], b: [0] }))[0]!)
      await retryUntilSuccess(() => client.addOffsets(GROUP_ID))
    }
    const [produceVersion, commitVersion, endVersion] = this.#version === 1 ? [11, 4, 4] : [12, 5, 5]
    for (const topic of TOPICS) {
      const options = { version: produceVersion, value }
      await retryUntilSuccess(async () => (await client.write(topic, this.#sequence, options)).error)
    }
    await retryUntilSuccess(() => client.commitOffset(GROUP_ID, 'a', offset, { version: commitVersion }))
    await retryUntilSuccess(async () => (await client.end(isCommit, { version: endVersion })).error)
    this.#sequence = this.#version === 1 ? this.#sequence + 1 : 0
  }

  settled(): Promise<void> {
    return this.#client.settled()
  }

  /** Returns the committed values and offset, and the number of offsets beyond the last stable offset. */
  async committed(): Promise<{ values: string[][]; offset: number | ErrorName; unstableCount: number }> {
    const values: string[][] = []
    let unstableCount = 0
    for (const topic of TOPICS) {
      const fetched = await this.#client.fetchCommitted(topic)
      unstableCount += fetched.highWatermark - fetched.lastStableOffset
      values.push(committedValues(fetched.records!, fetched.abortedTransactions))
    }
    return { values, offset: await this.#client.committedOffset(GROUP_ID, 'a'), unstableCount }
  }

  stop(): Promise<void> {
    return this.#broker.stop()
  }
}

async function retryUntilSuccess(request: () => Promise<ErrorName>): Promise<void> {
  for (;;) {
    const error = await request()
    if (error === 'NONE') return
    if (!RETRIABLE.has(error)) throw new Error(error)
  }
}

/** Starts a transaction, and crashes the broker at disk operation number `operation` from then on. */
async function crashAt(
  operation: number,
  failureMode: FailureMode,
  version: TransactionVersion,
): Promise<{ hasCrashed: boolean; wasAcknowledged: boolean; next: MemoryFileSystem }> {
  const fileSystem = new MemoryFileSystem()
  const copier = await Copier.start(fileSystem, version)
  await copier.createTopics()
  await copier.init()
  await copier.copy('before', 1, true)
  await copier.settled()
  // Slow the disk down, so that responses reach the client between operations.
  fileSystem.delay = () => settled(4)
  let next: MemoryFileSystem | null = null
  const crashed = new Promise<void>((resolve) => {
    let count = 0
    fileSystem.onOperation = () => {
      if (count++ === operation) {
        next = fileSystem[failureMode]()
        resolve()
      }
      return null
    }
  })
  let wasAcknowledged = false
  const copied = copier.copy('during', 2, true).then(async () => {
    wasAcknowledged = true
    await copier.settled()
  })
  await Promise.race([crashed, copied])
  copied.catch(() => {})
  fileSystem.onOperation = null
  const stopped = copier.stop()
  // A broker with a crashed disk never finishes stopping, but it releases its port and connections.
  if (next !== null) return { hasCrashed: true, wasAcknowledged, next }
  await stopped
  return { hasCrashed: false, wasAcknowledged, next: fileSystem.kill() }
}

describe.each([
  ['kill', 1],
  ['kill', 2],
  ['crash', 1],
  ['crash', 2],
] as const)('broker %s during a transaction of version %i', (failureMode, version) => {
  it('G10, G12: recovers atomically, keeps an acknowledged commit and accepts new transactions', async () => {
    const outcomes = new Set<string>()
    for (let operation = 0; ; operation++) {
      const { hasCrashed, wasAcknowledged, next } = await crashAt(operation, failureMode, version)
      const copier = await Copier.start(next, version)
      await copier.init()
      const found = await copier.committed()
      const all = { values: TOPICS.map(() => ['before', 'during']), offset: 2, unstableCount: 0 }
      const nothing = { values: TOPICS.map(() => ['before']), offset: 1, unstableCount: 0 }
      const isAll = found.offset === 2
      expect(found, `operation ${operation}`).toEqual(isAll ? all : nothing)
      if (wasAcknowledged) expect(isAll, `operation ${operation} acknowledged`).toBe(true)
      await copier.copy('aborted', 3, false)
      await copier.copy('after', 4, true)
      await copier.settled()
      expect(await copier.committed(), `operation ${operation}`).toEqual({
        values: found.values.map((before) => [...before, 'after']),
        offset: 4,
        unstableCount: 0,
      })
      await copier.stop()
      if (!hasCrashed) break
      outcomes.add(`${isAll ? 'all' : 'nothing'}${wasAcknowledged ? ', acknowledged' : ''}`)
    }
    expect([...outcomes].sort()).toEqual(expect.arrayContaining(['all, acknowledged', 'nothing']))
  })
})
