import type { Environment } from '../../base/environment.ts'
import type { SourceStart } from '../../machine/system/shell-command.ts'
import type { OpenSystem, SystemSources } from '../../machine/system/system.ts'
import type { TopicConfig } from '../options/topic-config.ts'
import type { Partition } from '../partition/partition.ts'
import type { SourceReaders } from './source-readers.ts'

/** How long retention waits for an unavailable service, unless the topic is known to have been a source. Then it waits indefinitely. */
const SILENT_MS_MAX = 3_600_000
/** The time for which such a machine is not asked about other partitions: each question may take half a minute. */
const UNASKED_MS = 60_000

/** When retention is left alone with a partition that the system does not read; monotonic. It may have read it under another config. */
interface Freedom {
  readonly config: TopicConfig
  readonly fromMs: number
}

type AskedSystem = Pick<
  OpenSystem,
  'isDrained' | 'neededByAny' | 'neededFrom' | 'partitionCount' | 'partitionOf'
>

type Readers = Pick<SourceReaders, 'isReading' | 'isUnchecked' | 'unreadFrom'>

/** Keeps retention and compaction from removing records that a service has not processed yet or will read again. */
export class NeededRecords {
  readonly #system: AskedSystem
  readonly #sources: SystemSources
  readonly #readers: Readers
  readonly #environment: Environment
  #freedoms = new WeakMap<Partition, Freedom>()
  /** Until when a machine is not asked that could not answer; monotonic. */
  readonly #silentUntilMs = new Map<number | null, number>()
  /** The same for `#askEarly`, whose failures must not delay retention. */
  readonly #earlySilentUntilMs = new Map<number | null, number>()

  constructor(system: AskedSystem, sources: SystemSources, readers: Readers, environment: Environment) {
    this.#system = system
    this.#sources = sources
    this.#readers = readers
    this.#environment = environment
  }

  /**
   * The first offset of a partition that is needed, also where the system has read it once and does not any more; null: retention alone
   * says. Where it can't be said, all is needed. So is what a follower has: it begins where its leader does.
   */
  from(partition: Partition): Promise<number> | null {
    const { config, log, replica } = partition
    const isFormer = this.#isFormer(partition)
    // Without a topic of its own the system has never read anything.
    if (isFormer && this.#system.partitionCount === 0) return null
    if (this.#sources.ownerOf === undefined) return this.#unreadFrom(partition, isFormer)
    // Compaction would take something away everywhere.
    const wantedStart = config.isCompacted
      ? replica.lastStableOffset
      : log.retainedFrom(this.#environment.wallMs())
    if (isFormer && wantedStart === log.startOffset) return this.#askEarly(partition)
    if (isFormer && this.#isFree(partition)) return null
    return replica.isLed ? this.#ask(partition, wantedStart, isFormer) : Promise.resolve(0)
  }

  /** Queries the service before retention has anything to delete. By then, a full disk may have made it unavailable. */
  #askEarly(partition: Partition): Promise<number> | null {
    const isKnown = this.#freedoms.get(partition)?.config === partition.config
    if (isKnown || !partition.replica.isLed) return null
    return this.#ask(partition, partition.log.startOffset, true, this.#earlySilentUntilMs)
  }

  /** Uses only the leader's own knowledge, so that retention can free a full disk on which the service is unavailable. */
  #unreadFrom(partition: Partition, isFormer: boolean): Promise<number> | null {
    if (!isFormer) return Promise.resolve(this.#readers.unreadFrom(partition) ?? 0)
    return this.#readers.isUnchecked(partition) && !this.#isFree(partition) ? Promise.resolve(0) : null
  }

  /** Forgets which partitions the service does not need. Call this if changes of topic configs may have been missed. */
  reset(): void {
    this.#freedoms = new WeakMap()
  }

  /**
   * Must be called after every change of a partition's topic config. A partition that the service did not need stays
   * that way unless it has become a source, so lowering `retention.ms` frees a full disk without the service.
   */
  configChanged(partition: Partition): void {
    const { topic, config } = partition
    if (this.#freedoms.get(partition)?.fromMs === 0 && !this.#sources.reads(topic, config))
      this.#freedoms.set(partition, { config, fromMs: 0 })
    else this.#freedoms.delete(partition)
  }

  /** The same as `from`, but for compaction, which also runs on followers. */
  compactedTo(partition: Partition): Promise<number> | null {
    const isFormer = this.#isFormer(partition)
    if (this.#system.partitionCount === 0) return isFormer ? null : Promise.resolve(0)
    if (isFormer && this.#isFree(partition)) return null
    return this.#ask(partition, partition.log.startOffset, isFormer)
  }

  #isFormer(partition: Partition): boolean {
    return !this.#sources.reads(partition.topic, partition.config) && !this.#readers.isReading(partition)
  }

  /** Has the system forget what lies before an offset, which a client wants deleted. Resolves to whether it has. */
  async forgetBefore({ topic, topicId, index, config }: Partition, startOffset: number): Promise<boolean> {
    if (this.#sources.ownerOf === undefined) return true
    if (!this.#sources.reads(topic, config) || this.#system.partitionCount === 0) return true
    const source = { topicId, partition: index }
    const start = { source, startOffset, wantedStart: startOffset, isWanted: true }
    return (await this.#system.neededFrom(this.#sources.ownerOf(source, topic), start)) !== null
  }

  #isFree(partition: Partition): boolean {
    const { config } = partition
    const nowMs = this.#environment.monotonicMs()
    const known = this.#freedoms.get(partition)
    if (known?.config === config) return nowMs >= known.fromMs
    if (!config.hasBeenSource) this.#freedoms.set(partition, { config, fromMs: nowMs + SILENT_MS_MAX })
    return false
  }

  async #ask(
    partition: Partition,
    wantedStart: number,
    isFormer: boolean,
    backoffs = this.#silentUntilMs,
  ): Promise<number> {
    const { topic, topicId, index, config, log } = partition
    const source = { topicId, partition: index }
    const start = { source, startOffset: log.startOffset, wantedStart, isFormer }
    const owner = this.#sources.ownerOf?.(source, topic) ?? null
    const machine = owner === null ? null : this.#system.partitionOf(owner)
    const silentUntilMs = backoffs.get(machine) ?? 0
    if (isFormer && this.#environment.monotonicMs() < silentUntilMs) return 0
    const freedoms = this.#freedoms
    const neededFrom = await this.#query(owner, start)
    if (neededFrom === null) {
      backoffs.set(machine, this.#environment.monotonicMs() + UNASKED_MS)
      return 0
    }
    // What nobody reads brings nothing new. What it has is kept for as long as the machine may be silent.
    const fromMs = neededFrom === Number.POSITIVE_INFINITY ? 0 : Number.POSITIVE_INFINITY
    // The result is not kept if the config may have changed during the query.
    if (isFormer && partition.config === config) freedoms.set(partition, { config, fromMs })
    return neededFrom
  }

  /** Resolves to the first needed offset, or to null if a machine is unavailable. */
  async #query(owner: string | null, start: SourceStart): Promise<number | null> {
    // Followers and new leaders have no reader for a former source that is still being drained.
    const isFormer = start.isFormer === true && (await this.#system.isDrained(start.source))
    if (isFormer === null) return null
    if (owner !== null) return this.#system.neededFrom(owner, { ...start, isFormer })
    return isFormer ? Number.POSITIVE_INFINITY : this.#system.neededByAny({ ...start, isFormer })
  }
}
