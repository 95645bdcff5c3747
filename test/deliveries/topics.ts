import type { Uuid } from '../../src/base/uuid.ts'
import type { FoundRecords, RecordLookups } from '../../src/machine/system/record-lookups.ts'
import type { SourcePage, SourceTopic, SourceTopics } from '../../src/machine/system/source-topics.ts'
import type { PartitionId, SourceRecord } from '../../src/machine/system/system-machine.ts'
import type { DecodedRecord } from '../../src/protocol/records.ts'
import type { Chance } from '../fuzz/chance.ts'
import type { SimulatedProcess } from '../sim/clock.ts'

/** As long as a real broker waits for more. */
const FOLLOW_MS = 25_000

/** One partition of a topic: all that was ever written to it, and where it begins by now. */
export class Log {
  readonly id: PartitionId
  readonly topic: string
  readonly records: DecodedRecord[] = []
  startOffset = 0
  endOffset = 0
  readonly waiters = new Set<() => void>()

  constructor(id: PartitionId, topic: string) {
    this.id = id
    this.topic = topic
  }

  /** `gap`: offsets behind it that hold no record, as those of aborted transactions do not. */
  write(record: Omit<DecodedRecord, 'offset'>, gap: number): void {
    this.records.push({ ...record, offset: this.endOffset })
    this.endOffset += 1 + gap
    for (const wake of [...this.waiters]) wake()
  }
}

interface Topic {
  readonly id: Uuid
  readonly logs: Log[]
}

/** The faults of topics: probabilities, and sizes. */
interface TopicClimate {
  /** The part of the questions that nobody answers. */
  readonly silent: number
  readonly delayMsMax: number
  readonly pageMax: number
}

/** The topics of a simulated cluster, as the worker of a machine reads them. */
export class Topics {
  readonly byName = new Map<string, Topic>()
  /** Topics can't be made for now. */
  isFull = false
  /** While true, `byName` may lack topics, and read barriers fail. */
  isStale = false
  climate: TopicClimate
  readonly #chance: Chance
  #made = 0

  constructor(chance: Chance, climate: TopicClimate) {
    this.#chance = chance
    this.climate = climate
  }

  make(name: string, partitionCount: number): void {
    const id = `topic ${String(this.#made++).padStart(10, '0')}` as Uuid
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

  /** undefined: its topic is gone. */
  logOf({ topicId, partition }: PartitionId): Log | undefined {
    for (const { id, logs } of this.byName.values()) if (id === topicId) return logs[partition]
    return undefined
  }

  /** The view of one broker. Its questions end with it. */
  seenBy(process: SimulatedProcess): {
    readonly sourceTopics: SourceTopics
    readonly lookups: RecordLookups
  } {
    return {
      sourceTopics: {
        find: (name) => this.#find(name),
        follow: (source, offset) => this.#follow(process, source, offset),
        passBarrier: async () => !this.isStale,
        offsetAt: async () => null,
        endOf: () => Promise.resolve(null),
        read: () => Promise.resolve(null),
      },
      lookups: {
        find: (source, offsets) => this.#lookFor(process, source, offsets),
        configOf: (topicId) => (this.logOf({ topicId, partition: 0 }) === undefined ? null : ({} as never)),
        passBarrier: async () => !this.isStale,
        makeTopic: (name) =>
          process.setTimer(this.#chance.below(50), () => {
            if (!this.isFull && !this.byName.has(name)) this.make(name, 1)
          }),
      },
    }
  }

  #find(name: string): SourceTopic | null {
    const topic = this.byName.get(name)
    return topic === undefined ? null : { topicId: topic.id, partitionCount: topic.logs.length }
  }

  async #follow(process: SimulatedProcess, source: PartitionId, offset: number): Promise<SourcePage | null> {
    await process.sleep(this.#chance.below(this.climate.delayMsMax))
    const log = this.logOf(source)
    if (log === undefined || this.#chance.is(this.climate.silent)) return null
    if (log.endOffset <= offset) await moreIn(log, process)
    const { startOffset, endOffset } = log
    const from = Math.max(offset, startOffset)
    const records = log.records.filter((record) => record.offset >= from).slice(0, this.climate.pageMax)
    const last = records.at(-1)
    const isWhole = last === undefined || last === log.records.at(-1)
    return { startOffset, endOffset: isWhole ? Math.max(from, endOffset) : last.offset + 1, records }
  }

  async #lookFor(
    process: SimulatedProcess,
    source: PartitionId,
    offsets: readonly number[],
  ): Promise<FoundRecords | null> {
    await process.sleep(this.#chance.below(this.climate.delayMsMax))
    const log = this.logOf(source)
    if (log === undefined || offsets.at(-1)! >= log.endOffset || this.#chance.is(this.climate.silent))
      return null
    const looked = offsets.slice(0, 1 + this.#chance.below(10))
    const records = looked.flatMap((offset): SourceRecord[] => {
      const record = offset < log.startOffset ? undefined : log.records.find((one) => one.offset === offset)
      return record === undefined ? [] : [{ ...record, source, topic: log.topic }]
    })
    return { records, endOffset: looked.at(-1)! + 1 }
  }
}

/** Resolves when a log has grown, or after the time for which a broker waits for that. */
function moreIn({ waiters }: Log, process: SimulatedProcess): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel()
      waiters.delete(end)
      // Nothing comes to a process that has ended.
      process.setTimer(0, resolve)
    }
    const timer = process.setTimer(FOLLOW_MS, end)
    waiters.add(end)
  })
}
