import { textBytes } from '../../base/byte-account.ts'
import type { MemoryAccount } from '../../machine/system/memory-account.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import type { Copies, WaitingEvent } from './delayed-event.ts'
import { OffsetTable } from './offset-table.ts'
import { roomKey } from './waiting-digest.ts'

/** Records of a checkpoint's event. */
const SAID_MAX = 1_000
/** Records that are ended at a time: some milliseconds of work. */
export const ENDED_MAX = 2_000
/** The memory of a partition without records, of a record and its timer, of a record's copy, and of a `schedule-id` without its text. */
const ROOM_BYTES = 2_000
const RECORD_BYTES = 48
const COPY_BYTES = 48
const NAME_BYTES = 130

/**
 * A partition of a waiting room: the records that wait there, by their offsets and by the names that they have brought. Of some there is a
 * copy in another topic, so that their own can go.
 */
export class Room {
  readonly id: PartitionId
  /** See `roomKey`. */
  readonly key: string
  readonly topic: string
  /** When each is due that has no copy. */
  readonly rows = new OffsetTable()
  /** The same of those that have one, and its offset. */
  readonly #copied = new OffsetTable()
  readonly #copyOffsets = new OffsetTable()
  /** The moments of records that have a copy, by the offset of that: of all rooms. */
  readonly #copies: OffsetTable
  readonly #offsets = new Map<string, number>()
  readonly #names = new Map<number, string>()
  #nameBytes = 0
  /** The account of the topic, and the bytes that it is charged for this partition. */
  #account: MemoryAccount | null = null
  #chargedBytes = 0

  constructor(id: PartitionId, topic: string, copies: OffsetTable) {
    this.id = id
    this.key = roomKey(id)
    this.topic = topic
    this.#copies = copies
  }

  get count(): number {
    return this.rows.count + this.#copied.count
  }

  /** Updates the account after a change. `account`: moves the charge there; null releases it. */
  charge(account = this.#account): void {
    const bytes = ROOM_BYTES + RECORD_BYTES * this.count + COPY_BYTES * this.#copied.count + this.#nameBytes
    if (account === this.#account) account?.add(bytes - this.#chargedBytes)
    else {
      account?.add(bytes)
      this.#account?.add(-this.#chargedBytes)
    }
    this.#account = account
    this.#chargedBytes = bytes
  }

  /** Infinity: there is none. */
  get firstOffset(): number {
    return Math.min(this.rows.firstOffset, this.#copied.firstOffset)
  }

  /** When a record is due; null: it does not wait. */
  dueMsOf(offset: number): number | null {
    return this.rows.get(offset) ?? this.#copied.get(offset)
  }

  /** The offset of its copy; null: there is none. */
  copyOf(offset: number): number | null {
    return this.#copyOffsets.get(offset)
  }

  /** The number of records where all before `startOffset` is deleted: that reaches no copies. */
  countFrom(startOffset: number): number {
    return this.rows.countFrom(startOffset) + this.#copied.count
  }

  /** The number of records before an offset that have no copy, or of all. */
  countBefore(offset: number, isWithCopies: boolean): number {
    const count = this.rows.count - this.rows.countFrom(offset)
    return isWithCopies ? count + this.#copied.count - this.#copied.countFrom(offset) : count
  }

  /** The records from an offset on, at most so many: offset and due time in turns. */
  from(startOffset: number, offset: number, countMax: number): number[] {
    const rows = this.rows.from(Math.max(startOffset, offset), countMax)
    const copied = this.#copied.from(offset, countMax)
    const merged: number[] = []
    let [row, copy] = [0, 0]
    while (merged.length < 2 * countMax && (row < rows.length || copy < copied.length)) {
      if (copy === copied.length || rows[row]! < copied[copy]!) merged.push(rows[row++]!, rows[row++]!)
      else merged.push(copied[copy++]!, copied[copy++]!)
    }
    return merged
  }

  /** Has records wait, and tells of each that did not yet. */
  wait({ rows, ids }: WaitingEvent, begins: (offset: number, dueMs: number) => void): void {
    for (let at = 0; at < rows.length; at += 2) {
      const offset = rows[at]!
      if (this.#copied.get(offset) === null && this.rows.add(offset, rows[at + 1]!))
        begins(offset, rows[at + 1]!)
    }
    for (let at = 0; at < ids.length; at += 2) this.#name(ids[at] as number, ids[at + 1] as string)
  }

  /** The newest record of a name is the one that waits; a replay may tell of them in another order. */
  #name(offset: number, name: string): void {
    const former = this.#offsets.get(name)
    if (former === offset) return
    if (former !== undefined && former > offset) {
      this.end(offset)
      return
    }
    if (former !== undefined) this.end(former)
    if (this.dueMsOf(offset) === null) return
    this.#offsets.set(name, offset)
    this.#names.set(offset, name)
    this.#nameBytes += NAME_BYTES + textBytes(name)
  }

  /** There is a copy of a record, which may have had another one. */
  copied(offset: number, copyOffset: number, momentId: number): void {
    const dueMs = this.dueMsOf(offset)
    if (dueMs === null) return
    this.#leaveCopy(offset)
    this.rows.delete(offset)
    this.#copied.add(offset, dueMs)
    this.#copyOffsets.add(offset, copyOffset)
    this.#copies.add(copyOffset, momentId)
  }

  #leaveCopy(offset: number): void {
    const copyOffset = this.copyOf(offset)
    if (copyOffset === null) return
    this.#copies.delete(copyOffset)
    this.#copyOffsets.delete(offset)
    this.#copied.delete(offset)
  }

  /** The record waits no longer. */
  end(offset: number): void {
    this.rows.delete(offset)
    this.#leaveCopy(offset)
    const name = this.#names.get(offset)
    if (name === undefined) return
    this.#names.delete(offset)
    this.#nameBytes -= NAME_BYTES + textBytes(name)
    this.#offsets.delete(name)
  }

  /** The offset up to which all can be ended at a time that waits before `offset`; null: nothing does. */
  stepBefore(offset: number, isWithCopies: boolean): number | null {
    const rows = isWithCopies ? this.from(0, 0, ENDED_MAX + 1) : this.rows.from(0, ENDED_MAX + 1)
    return rows.length === 0 || rows[0]! >= offset ? null : Math.min(offset, rows[2 * ENDED_MAX] ?? offset)
  }

  /** All before the offset is deleted, but for what has a copy. */
  endBefore(offset: number): void {
    for (let first = this.rows.firstOffset; first < offset; first = this.rows.firstOffset) this.end(first)
  }

  /** None before the offset waits any longer, with a copy or without. */
  takeBackBefore(offset: number): void {
    for (let { firstOffset } = this; firstOffset < offset; { firstOffset } = this) this.end(firstOffset)
  }

  clear(): void {
    this.charge(null)
    const copies = this.#copyOffsets.from(0, this.#copyOffsets.count)
    for (let at = 0; at < copies.length; at += 2) this.#copies.delete(copies[at + 1]!)
    for (const part of [this.rows, this.#copied, this.#copyOffsets, this.#names, this.#offsets]) part.clear()
  }

  /** The name of a record that waits: its own, or the one that every record has. */
  nameOf(offset: number): string {
    return this.#names.get(offset) ?? `${this.id.partition}-${offset}`
  }

  /** The record that waits under a name; null: none does. */
  find(name: string): number | null {
    const offset = this.#offsets.get(name)
    if (offset !== undefined) return offset
    const [partition, given] = name.split('-').map(Number)
    const isHere = partition === this.id.partition && name === `${partition}-${given}`
    return isHere && this.dueMsOf(given!) !== null ? given! : null
  }

  /** The events that say all that waits now, some hundred records each. */
  *checkpoint(copiesId: PartitionId | null): Generator<WaitingEvent, void, undefined> {
    const lastOffset = Math.max(this.rows.lastOffset, this.#copied.lastOffset)
    for (let from = 0; from <= lastOffset; ) {
      const rows = this.from(0, from, SAID_MAX)
      if (rows.length === 0) return
      const ids: (number | string)[] = []
      if (this.#names.size > 0)
        for (let at = 0; at < rows.length; at += 2) {
          const name = this.#names.get(rows[at]!)
          if (name !== undefined) ids.push(rows[at]!, name)
        }
      from = rows.at(-2)! + 1
      const offsets = this.#copiedOf(rows)
      const copies = offsets.length === 0 ? {} : { copies: { id: copiesId!, offsets } }
      const user = this.#account?.user || undefined
      yield { kind: 'waiting', room: this.id, topic: this.topic, ...(user && { user }), rows, ids, ...copies }
    }
  }

  #copiedOf(rows: readonly number[]): Copies['offsets'] {
    const offsets: number[] = []
    if (this.#copied.count > 0)
      for (let at = 0; at < rows.length; at += 2) {
        const copyOffset = this.copyOf(rows[at]!)
        if (copyOffset !== null) offsets.push(rows[at]!, copyOffset)
      }
    return offsets
  }
}
