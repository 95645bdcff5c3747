import type { Environment } from '../../base/environment.ts'
import { Turn } from '../../base/turn.ts'
import { guardedLookups } from './guarded-topics.ts'
import { partitionKey } from './outbox.ts'
import type { OutboxShares } from './outbox-shares.ts'
import type { RecordLookups } from './record-lookups.ts'
import type { Actor, ServiceAccess } from './service-access.ts'
import type { ShellCommand } from './shell-command.ts'
import type { FoundRecord, PartitionId, RecordReference } from './system-machine.ts'

/** The shell of a machine, as far as it is told of moments. */
interface ToldShell {
  readonly missingTopics: Map<string, Actor>
  readonly shares: Pick<OutboxShares, 'isCongested'>
  refuses(command: ShellCommand<never>): boolean
  recordFor(id: number): RecordReference | null | undefined
}

/** A machine that is told of moments, and what is around it. */
interface DueMomentsOptions {
  readonly shell: ToldShell
  readonly lookups: RecordLookups | undefined
  readonly access: ServiceAccess
  /** Resolves to whether the command was decided, and that is committed. */
  submit(command: ShellCommand<never>): Promise<boolean>
  /** Has a moment told again, soon or after a time. */
  again(id: number, afterMs?: number): void
  readonly environment: Environment
}

/** A moment whose record is to be read. */
interface Awaited extends RecordReference {
  readonly id: number
}

/** The moments that wait for records of one source, in the order in which they were due. */
interface Lane {
  readonly source: PartitionId
  awaited: Awaited[]
  /** The number of records that are read together, which have to fit in what is read at a time. */
  portion: number
  isReading: boolean
  /** Since when the source can't be read; monotonic. null: it can. */
  awaySinceMs: number | null
}

/** Moments that may wait for records of sources that can be read. */
const AWAITED_MAX = 10_000
/** Moments that wait for those of one that can't. The others are told again, as much later as it has been away by then. */
const AWAY_MAX = 100
const AWAY_AGAIN_MS_MAX = 10_000
/** Records that are read together: those that are due at a time lie among others. */
const PORTION_MAX = 1_000
/** Some milliseconds of deciding. */
const TOLD_MAX = 250
const READ_AGAIN_MS = 100
/** The interval at which a congested outbox is checked again. */
const CONGESTED_MS = 2

/**
 * The moments that are due, on their way to the machine. Where it asks to see a record with one, that is read before, of each source many
 * at a time and in the order of the moments. A source that can't be read holds up no other.
 */
export class DueMoments {
  readonly #options: DueMomentsOptions
  readonly #lanes = new Map<string, Lane>()
  #isClosed = false

  constructor(options: DueMomentsOptions) {
    this.#options = options
  }

  /** False: not now. */
  tell(ids: readonly number[]): boolean {
    const { shell } = this.#options
    if (this.#awaitedCount() >= AWAITED_MAX || shell.refuses({ kind: 'due', ids })) return false
    // Moments with records wait in their lanes, which resume sooner than the agenda retries.
    if (this.#lanes.size === 0 && this.#isCongested) return false
    const plain: number[] = []
    const lanes = new Set<Lane>()
    for (const id of ids) {
      const reference = shell.recordFor(id)
      if (reference === undefined) plain.push(id)
      if (reference === undefined || reference === null) continue
      const lane = this.#laneOf(reference.source)
      lane.awaited.push({ id, ...reference })
      lanes.add(lane)
    }
    for (const lane of lanes) this.#putAside(lane)
    if (plain.length > 0) this.#submit({ kind: 'due', ids: plain })
    for (const lane of lanes) if (!lane.isReading) void this.#read(lane)
    return true
  }

  close(): void {
    this.#isClosed = true
  }

  get #isCongested(): boolean {
    const { environment, shell } = this.#options
    return shell.shares.isCongested(environment.monotonicMs())
  }

  #awaitedCount(): number {
    let count = 0
    for (const { awaited, awaySinceMs } of this.#lanes.values())
      if (awaySinceMs === null) count += awaited.length
    return count
  }

  #laneOf(source: PartitionId): Lane {
    const key = partitionKey(source)
    const known = this.#lanes.get(key)
    if (known !== undefined) return known
    const lane: Lane = { source, awaited: [], portion: PORTION_MAX, isReading: false, awaySinceMs: null }
    this.#lanes.set(key, lane)
    return lane
  }

  async #read(lane: Lane): Promise<void> {
    const { environment, shell } = this.#options
    const turn = new Turn(environment)
    lane.isReading = true
    while (lane.awaited.length > 0 && !this.#isClosed) {
      const some = lane.awaited.slice(0, lane.portion)
      const isRefused = shell.refuses({ kind: 'due', ids: [] })
      const records = isRefused ? null : await this.#recordsOf(lane, some)
      if (this.#isClosed) return
      if (records === null) {
        if (!isRefused) lane.awaySinceMs ??= environment.monotonicMs()
        this.#putAside(lane)
        await new Promise<void>((resolve) => environment.setTimer(READ_AGAIN_MS, resolve))
        this.#forgetOld(lane)
        continue
      }
      lane.awaySinceMs = null
      if (records === 'too-many') {
        lane.portion = Math.ceil(lane.portion / 2)
        continue
      }
      lane.portion = Math.min(PORTION_MAX, lane.portion + Math.ceil(lane.portion / 8))
      lane.awaited = lane.awaited.slice(some.length)
      const ids = [...records.keys()]
      for (let from = 0; from < ids.length; from += TOLD_MAX) {
        if (turn.isOver) await turn.next()
        while (!this.#isClosed && this.#isCongested)
          await new Promise<void>((resolve) => environment.setTimer(CONGESTED_MS, resolve))
        if (this.#isClosed) return
        this.#submit({ kind: 'due', ids: ids.slice(from, from + TOLD_MAX), records })
      }
    }
    this.#lanes.delete(partitionKey(lane.source))
  }

  /** Has what waits for a source that is away told again later, but for the first: there may be a million, and others come after them. */
  #putAside(lane: Lane): void {
    if (lane.awaySinceMs === null) return
    const { again, environment } = this.#options
    const awayMs = environment.monotonicMs() - lane.awaySinceMs
    const afterMs = Math.min(AWAY_AGAIN_MS_MAX, Math.max(READ_AGAIN_MS, awayMs))
    for (const { id } of lane.awaited.splice(AWAY_MAX)) again(id, afterMs)
  }

  /** Leaves out what does not count any more: its topic may be gone, and is read no more. */
  #forgetOld(lane: Lane): void {
    lane.awaited = lane.awaited.filter(({ id }) => this.#options.shell.recordFor(id) !== null)
  }

  /** The records for some moments, by their ids. too-many: they don't fit together. */
  async #recordsOf(
    { source }: Lane,
    some: readonly Awaited[],
  ): Promise<ReadonlyMap<number, FoundRecord | null> | 'too-many' | null> {
    const { access, again, lookups } = this.#options
    if (access.sourceDenial(source.topicId) !== null) return null
    const offsets = [...new Set(some.map(({ offset }) => offset))].sort((one, other) => one - other)
    // The machine delivers or dead-letters each record for good, based on the topics and configs in this broker's metadata.
    const [found, isCurrent] = await Promise.all([lookups!.find(source, offsets), lookups!.passBarrier()])
    if (found === null || !isCurrent) return null
    if (found.endOffset <= offsets.at(-1)!) return 'too-many'
    const byOffset = new Map(found.records.map((record) => [record.offset, record]))
    const records = new Map<number, FoundRecord | null>()
    for (const { id, offset, topicId } of some) {
      const record = byOffset.get(offset)
      const config = lookups!.configOf(topicId)
      if (config === null) return null
      // The permission may have been revoked during the lookup, and `source` may hold copies from several topics.
      if (access.sourceDenial(topicId) !== null) again(id, AWAY_AGAIN_MS_MAX)
      else if (record !== undefined) records.set(id, { ...record, config })
      else if (this.#isMoved(id, source, offset)) again(id)
      else records.set(id, null)
    }
    return records
  }

  /** Whether the machine has the record elsewhere by now. */
  #isMoved(id: number, source: PartitionId, offset: number): boolean {
    const reference = this.#options.shell.recordFor(id)
    if (reference === null || reference === undefined) return false
    return reference.offset !== offset || partitionKey(reference.source) !== partitionKey(source)
  }

  /** Where it is refused, the log takes nothing just now, or the instance has ended with its agenda. */
  #submit(command: ShellCommand<never> & { readonly kind: 'due' }): void {
    const { access, again, lookups, shell, submit } = this.#options
    void submit(command).then((isTaken) => {
      if (!isTaken) for (const id of command.ids) again(id)
    })
    makeMissingTopics(shell, lookups, access)
  }
}

/** Has the topics made that a machine has missed. */
export function makeMissingTopics(
  { missingTopics }: Pick<ToldShell, 'missingTopics'>,
  lookups: RecordLookups | undefined,
  access: ServiceAccess,
): void {
  for (const [topic, actor] of missingTopics) guardedLookups(lookups!, access).makeTopic(topic, actor)
  missingTopics.clear()
}
