import type { Environment } from '../../../base/environment.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { GuardedLookups } from '../../../machine/system/guarded-topics.ts'
import { partitionKey } from '../../../machine/system/outbox.ts'
import type { PartitionId, SourceRecord } from '../../../machine/system/system-machine.ts'
import type { Delivery, Track } from './track.ts'

interface Wanted {
  readonly source: PartitionId
  readonly waiters: Map<number, ((record: SourceRecord | null) => void)[]>
  /** The tracks that have requested records. */
  readonly tracks: Set<Track>
  isReading: boolean
}

const OFFSETS_MAX = 1_000
const AGAIN_MS = 200

/** Reads records again whose deliveries go on after a pause, those of one partition together. */
export class RecordLoader {
  readonly #lookups: GuardedLookups
  readonly #environment: Environment
  readonly #wanted = new Map<string, Wanted>()
  #isClosed = false

  constructor(lookups: GuardedLookups, environment: Environment) {
    this.#lookups = lookups
    this.#environment = environment
  }

  close(): void {
    this.#isClosed = true
  }

  /** A topic is gone: so are its records. */
  forget(topicId: Uuid): void {
    for (const { source, waiters } of this.#wanted.values()) if (source.topicId === topicId) release(waiters)
  }

  /** Resolves when the record could be read; null: it is gone for good. */
  load({ track, offset }: Delivery): Promise<SourceRecord | null> {
    const { source } = track
    const key = partitionKey(source)
    const wanted = this.#wanted.get(key) ?? {
      source,
      waiters: new Map(),
      tracks: new Set(),
      isReading: false,
    }
    wanted.tracks.add(track)
    this.#wanted.set(key, wanted)
    return new Promise((resolve) => {
      const waiters = wanted.waiters.get(offset)
      if (waiters === undefined) wanted.waiters.set(offset, [resolve])
      else waiters.push(resolve)
      if (wanted.isReading) return
      wanted.isReading = true
      this.#environment.afterTurn(() => void this.#read(key, wanted))
    })
  }

  async #read(key: string, { source, waiters, tracks }: Wanted): Promise<void> {
    const readers = () => Array.from(tracks, (track) => track.reader)
    while (waiters.size > 0 && !this.#isClosed) {
      const offsets = [...waiters.keys()].sort((one, other) => one - other).slice(0, OFFSETS_MAX)
      const found = await this.#lookups.find(source, offsets, readers)
      if (found === null) {
        // The lookup would be denied forever if it is only for webhooks that were deleted while they were paused.
        if ([...tracks].every((track) => track.isGone)) release(waiters)
        await new Promise<void>((resolve) => this.#environment.setTimer(AGAIN_MS, resolve))
        continue
      }
      const records = new Map(found.records.map((record) => [record.offset, record]))
      for (const offset of offsets) {
        if (offset >= found.endOffset) break
        const resolvers = waiters.get(offset)
        waiters.delete(offset)
        for (const resolve of resolvers ?? []) resolve(records.get(offset) ?? null)
      }
    }
    this.#wanted.delete(key)
  }
}

function release(waiters: Wanted['waiters']): void {
  for (const resolvers of waiters.values()) for (const resolve of resolvers) resolve(null)
  waiters.clear()
}
