import type { Uuid } from '../../../src/base/uuid.ts'
import type { StoredRecord } from '../../../src/protocol/records.ts'
import type { AuthorizedLookups } from '../../../src/state-machine/service/input/authorized-topics.ts'
import type {
  FoundRecords,
  SourcePage,
  SourceTopic,
  SourceTopics,
} from '../../../src/state-machine/service/input/source-topics.ts'
import type { PartitionId, SourceRecord } from '../../../src/state-machine/service/service-machine.ts'
import type { Random } from '../../fuzz/random.ts'
import type { SimulatedProcess } from '../cluster/clock.ts'

/** The long-poll timeout of a real broker. */
const LONG_POLL_MS = 25_000

/** A simulated partition. It keeps every record, including those before the start offset. */
export class Log {
  readonly id: PartitionId
  readonly topic: string
  readonly records: StoredRecord[] = []
  startOffset = 0
  endOffset = 0
  /** The offset before which webhooks were told to dead-letter their records. */
  expiredOffset = 0
  readonly waiters = new Set<() => void>()

  constructor(id: PartitionId, topic: string) {
    this.id = id
    this.topic = topic
  }

  /** Appends a record, then skips `gap` offsets, as an aborted transaction would. */
  write(record: Omit<StoredRecord, 'offset'>, gap: number): void {
    this.records.push({ ...record, offset: this.endOffset })
    this.endOffset += 1 + gap
    for (const wake of [...this.waiters]) wake()
  }
}

interface Topic {
  readonly id: Uuid
  readonly logs: Log[]
}

/** Fault injection settings for topic reads. */
interface TopicFaults {
  /** The fraction of reads that fail. */
  readonly failureRate: number
  readonly delayMsMax: number
  readonly pageMax: number
}

/** The topics of a simulated cluster, which the webhook worker reads. */
export class Topics {
  readonly byName = new Map<string, Topic>()
  /** While true, topic creation fails. */
  isFull = false
  /** While true, `byName` may lack topics, and read barriers fail. */
  isStale = false
  deadLetterBytesMax = Number.POSITIVE_INFINITY
  /** The age of the oldest pending record of every dead-letter topic. */
  pendingAgeMs = Number.POSITIVE_INFINITY
  faults: TopicFaults
  /** The number of records that reads and lookups have returned. */
  readCount = 0
  readonly #random: Random
  #createdCount = 0

  constructor(random: Random, faults: TopicFaults) {
    this.#random = random
    this.faults = faults
  }

  create(name: string, partitionCount: number): void {
    const id = `topic ${String(this.#createdCount++).padStart(10, '0')}` as Uuid
    this.byName.set(name, { id, logs: [] })
    this.grow(name, partitionCount)
  }

  grow(name: string, partitionCount: number): void {
    const { id, logs } = this.byName.get(name)!
    while (logs.length < partitionCount) logs.push(new Log({ topicId: id, partition: logs.length }, name))
  }

  logsOf(name: string): readonly Log[] {
    return this.byName.get(name)?.logs ?? []
  }

  /** Returns a partition, or undefined if its topic was deleted. */
  logOf({ topicId, partition }: PartitionId): Log | undefined {
    for (const { id, logs } of this.byName.values()) if (id === topicId) return logs[partition]
    return undefined
  }

  /**
   * Returns the topic interfaces of one broker process. Pending reads never complete if the process crashes.
   */
  portsFor(process: SimulatedProcess): {
    readonly sourceTopics: SourceTopics
    readonly lookups: AuthorizedLookups
  } {
    return {
      sourceTopics: {
        find: (name) => this.#find(name),
        longPoll: (source, offset) => this.#read(process, source, offset, true),
        passBarrier: async () => !this.isStale,
        offsetAt: async () => null,
        endOf: () => Promise.resolve(null),
        read: (source, offset) => this.#read(process, source, offset, false),
        findByKeys: () => Promise.resolve(null),
      },
      lookups: {
        find: (source, offsets) => this.#findRecords(process, source, offsets),
        configOf: (topicId) => (this.logOf({ topicId, partition: 0 }) === undefined ? null : ({} as never)),
        passBarrier: async () => !this.isStale,
        deadLetterTopics: {
          bytesMax: () => this.deadLetterBytesMax,
          pendingAgeMs: async () => this.pendingAgeMs,
        },
        createTopic: (name) =>
          process.setTimer(this.#random.below(50), () => {
            if (!this.isFull && !this.byName.has(name)) this.create(name, 1)
          }),
      },
    }
  }

  #find(name: string): SourceTopic | null {
    const topic = this.byName.get(name)
    return topic === undefined ? null : { topicId: topic.id, partitionCount: topic.logs.length }
  }

  async #read(
    process: SimulatedProcess,
    source: PartitionId,
    offset: number,
    waits: boolean,
  ): Promise<SourcePage | null> {
    await process.sleep(this.#random.below(this.faults.delayMsMax))
    const log = this.logOf(source)
    if (log === undefined || this.#random.chance(this.faults.failureRate)) return null
    if (waits && log.endOffset <= offset) await waitForAppend(log, process)
    const { startOffset, endOffset } = log
    const from = Math.max(offset, startOffset)
    const records = log.records.filter((record) => record.offset >= from).slice(0, this.faults.pageMax)
    this.readCount += records.length
    const last = records.at(-1)
    const isComplete = last === undefined || last === log.records.at(-1)
    return { startOffset, endOffset: isComplete ? Math.max(from, endOffset) : last.offset + 1, records }
  }

  async #findRecords(
    process: SimulatedProcess,
    source: PartitionId,
    offsets: readonly number[],
  ): Promise<FoundRecords | null> {
    await process.sleep(this.#random.below(this.faults.delayMsMax))
    const log = this.logOf(source)
    if (log === undefined || offsets.at(-1)! >= log.endOffset || this.#random.chance(this.faults.failureRate))
      return null
    const fetchedOffsets = offsets.slice(0, 1 + this.#random.below(10))
    const records = fetchedOffsets.flatMap((offset): SourceRecord[] => {
      const record = offset < log.startOffset ? undefined : log.records.find((one) => one.offset === offset)
      return record === undefined ? [] : [{ ...record, source, topic: log.topic }]
    })
    this.readCount += records.length
    return { records, endOffset: fetchedOffsets.at(-1)! + 1 }
  }
}

/** Resolves after the next append or the long-poll timeout. */
function waitForAppend({ waiters }: Log, process: SimulatedProcess): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel()
      waiters.delete(end)
      // Use a process timer so that a crashed process is not woken.
      process.setTimer(0, resolve)
    }
    const timer = process.setTimer(LONG_POLL_MS, end)
    waiters.add(end)
  })
}
