import { assert } from '../../../base/assert.ts'
import { getOrCreate, sumBy } from '../../../base/collections.ts'
import { type MemoryAccount, MemoryPool, NO_USER } from '../../../base/memory-pool.ts'
import type { HashSecret } from '../../../base/rate/key-hash.ts'
import { DATABASE_COUNT } from '../../../endpoint/resp-database.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import { CAPACITY_WARNING_USAGE } from '../../../model/broker/health-report.ts'
import { LimitError, type WorkMeter } from '../limit-error.ts'
import { qualifiedKey, storedCopy } from './byte-strings.ts'
import { EntryTable, PREFETCH_COUNT_MAX } from './entry-table.ts'
import {
  checkLimit,
  ELEMENTS_MAX,
  KEY_BYTES_MAX,
  KEYS_MAX,
  LARGE_VALUE_LEVEL,
  type SizeLimits,
  sizeLimitsOf,
} from './limits.ts'
import { type EncodedEntry, type Entry, memoryBytesOf, NO_DEADLINE } from './record-slabs.ts'
import { CHUNK_LENGTH_MAX } from './sequence.ts'
import { CHECKPOINT_FLAGS, EventReader, EventWriter } from './store-event.ts'
import {
  type Collection,
  Hash,
  List,
  NO_MEMBERS,
  type ScoredMembers,
  SortedSet,
  UnorderedSet,
  type Value,
} from './values.ts'

export { NO_DEADLINE }

/** A database that no client can select, flush or count. It holds the records of blocked clients. */
export const INTERNAL_DATABASE = DATABASE_COUNT

/** Receives the committed changes of a store, including expiry. A replay does not call it. */
interface ChangeListener {
  onChange(database: number, key: ByteString): void
  onFlush(database: number): void
}

/** An entry of the undo log. `target` is the changed key, or null for a flush. */
interface Change {
  readonly database: number
  readonly target: ByteString | null
  /** A function that reverts the change, or the previous entry of the key, which is cheaper to record. */
  readonly undo: (() => void) | Entry | undefined
  /** The previous change of the transaction. Most have one change, for which a list is cheaper than an array. */
  readonly previous: Change | null
}

/** One step of an iteration over the keys. A cursor of 0 ends the iteration. */
interface ScanPage {
  readonly cursor: number
  readonly keys: ByteString[]
}

const NO_SECRET: HashSecret = { low: 0, high: 0 }
const CHECKPOINT_EVENT_BYTES_MIN = 4 * 1024
const CHECKPOINT_EVENT_BYTES_MAX = 256 * 1024
const SCAN_KEYS_MAX = 1_000
/** Keeps a page within the work limit, even if another user has long keys. */
const SCAN_BYTES_MAX = 128 * 1024
const SCAN_BUCKET_WORK = 1 / 32
const SWEEP_PAGE_WORK = 16
/** The amortized cost of the copies that deletions cause in an `ElementMap`. */
const HASH_DELETION_WORK = 0.5
/** The members of one edit of a set. They share one copy of the key in the log, and one check of the limits. */
const SET_EDIT_MEMBERS_MAX = 1_000

/**
 * The keys of the Redis keyspace. Read and write between `begin` and `commit`. Any method, including
 * `commit`, may throw a LimitError, after which you must call `rollback`.
 *
 * A method that changes a collection creates a missing key and deletes an empty one. The caller must first
 * check the type of the key. A key refers to the database that `select` chose last.
 */
export class KeyStore {
  /** The release level of the cluster, which decides what the events may hold. */
  featureLevel = 1
  limits: SizeLimits = sizeLimitsOf(0, this.featureLevel)
  readonly #memory: MemoryPool
  readonly #listener: ChangeListener | undefined
  readonly #event = new EventWriter()
  readonly #ownEvents = new WeakSet<Buffer>()
  /** The keys of each database. */
  #tables: EntryTable[] = []
  /** The table of the selected database. */
  #table!: EntryTable
  /** The database at which the next sweep starts. */
  #sweepStart = 0
  /** After one complete checkpoint, no key is missing, and a replay skips further checkpoints. */
  #appliedCheckpoint: 'none' | 'started' | 'complete' = 'none'
  /** The checkpoints that have started, but not ended. */
  #checkpointCount = 0
  #clockMs = 0
  #expiredCount = 0
  /** The bytes of changes that were logged since the last step of a checkpoint. */
  #bytesSinceStep = 0
  /** Set if a request saw a key expire. The clock is then logged even after a rollback. */
  #mustLogClock = false
  /** The `qualifiedKey` of each collection that has grown close to a limit. */
  readonly #crowded = new Set<ByteString>()
  // The current transaction.
  #user = NO_USER
  #meter: WorkMeter | undefined
  #lastChange: Change | null = null
  /** The account of the latest user, which the next transaction usually needs too. */
  #account: MemoryAccount | undefined
  #userBytesBefore = 0
  /** The usage of the other users whose keys the transaction has changed, before it did so. */
  #ownerBytesBefore: Map<string, number> | null = null
  /** The collections that have grown beyond a limit. The transaction may still trim them, as rate limiters do. */
  readonly #oversized = new Set<Collection>()
  #committedBytes = 0
  #uncommittedExpiries = 0

  constructor(memory = new MemoryPool(), listener?: ChangeListener) {
    this.#memory = memory
    this.#listener = listener
    this.#createTables(NO_SECRET)
  }

  /** The latest time of a transaction, sweep or replayed event. It never decreases. */
  get clockMs(): number {
    return this.#clockMs
  }

  get secret(): HashSecret {
    return this.#table.secret
  }

  get database(): number {
    return this.#event.database
  }

  /** The key counts of each database. As in Redis, they include expired keys that have not been deleted yet. */
  get databases(): readonly Readonly<Pick<EntryTable, 'keyCount' | 'expiringCount'>>[] {
    return this.#tables.slice(0, DATABASE_COUNT)
  }

  /** The number of keys in all databases. */
  get keyCount(): number {
    return sumBy(this.databases, (table) => table.keyCount)
  }

  /** The number of keys that have a deadline. */
  get expiringCount(): number {
    return sumBy(this.#tables, (table) => table.expiringCount)
  }

  /** The number of expired keys that this instance has deleted. */
  get expiredCount(): number {
    return this.#expiredCount
  }

  /** The size of the changes that `takeEvent` would return. */
  get pendingBytes(): number {
    return this.#event.length
  }

  /** Throws a LimitError if `bytes` exceeds one of the `limits`. */
  checkSize(subject: string, bytes: number, limit: Exclude<keyof SizeLimits, 'advice'>): void {
    // No limit is lower than that of a value, and a lookup by name is slow.
    if (bytes > this.limits.value) checkLimit(subject, bytes, 'bytes', this.limits[limit], this.limits.advice)
  }

  /** Yields the keys of the collections that have grown close to a limit under this leader, and still are. */
  *crowdedKeys(): Generator<ByteString> {
    for (const name of this.#crowded) {
      const value = this.#tables[name.charCodeAt(0)]!.get(name.slice(1))?.value
      if (typeof value === 'object' && this.#usageOf(value) >= CAPACITY_WARNING_USAGE) yield name.slice(1)
      else this.#crowded.delete(name)
    }
  }

  /** Chooses the secret that prevents hash flooding, unless the log has one. Call it before the first event. */
  seed(source: { uniqueId(): string }): void {
    if (!this.#needsSecret) return
    const bytes = Buffer.alloc(8, source.uniqueId(), 'base64url')
    this.#createTables({ low: bytes.readInt32BE(0), high: bytes.readInt32BE(4) })
  }

  /** Selects a database. The selection is undefined after `rollback`. */
  select(database: number): void {
    this.#event.database = database
    this.#table = this.#tables[database]!
  }

  /** Starts a transaction at the keyspace time `nowMs`. `user` is charged for the keys that it creates. */
  begin(user: string, nowMs: number, meter?: WorkMeter): void {
    assert(this.#lastChange === null, 'the previous keyspace transaction is still open')
    const account = this.#accountOf(user)
    this.#user = account?.user ?? user
    this.#userBytesBefore = account?.usedBytes ?? 0
    this.#ownerBytesBefore = null
    this.#clockMs = Math.max(this.#clockMs, nowMs)
    this.#meter = meter
  }

  /** Ends the transaction. Throws a LimitError if it leaves a collection too large, or its growth does not fit. */
  commit(memory: 'checked' | 'unchecked' = 'checked'): void {
    const last = this.#lastChange
    if (this.#oversized.size > 0) this.#checkCollections()
    if (memory === 'checked') {
      if (last !== null) this.#checkMemory()
      if (this.#ownerBytesBefore !== null) this.#checkOwners(this.#ownerBytesBefore)
    }
    this.#expiredCount += this.#uncommittedExpiries
    this.#end()
    if (last?.previous === null) this.#notify(last)
    else if (last !== null) for (const change of changesFrom(last).reverse()) this.#notify(change)
  }

  #notify({ database, target }: Change): void {
    if (target !== null) this.#listener?.onChange(database, target)
    else this.#listener?.onFlush(database)
  }

  rollback(): void {
    for (const { database, target, undo } of changesFrom(this.#lastChange)) {
      this.select(database)
      if (typeof undo === 'function') undo()
      else this.#table.set(target!, undo)
    }
    this.#event.truncate(this.#committedBytes)
    this.#end()
  }

  /** A hint that the next transactions look up these keys, in this order. Their cache misses then overlap. */
  expectLookups(database: number, keys: readonly ByteString[]): void {
    this.#tables[database]!.expectLookups(keys)
  }

  get(key: ByteString): Value | undefined {
    return this.#find(key)?.value
  }

  has(key: ByteString): boolean {
    return this.#find(key) !== undefined
  }

  /** Returns the last millisecond in which a key exists, NO_DEADLINE, or undefined if the key is missing. */
  deadlineOf(key: ByteString): number | undefined {
    return this.#find(key)?.deadlineMs
  }

  /** Returns the user who is charged for a key, which is usually its creator. */
  ownerOf(key: ByteString): string | undefined {
    return this.#find(key)?.owner
  }

  /** Returns whether `user` is charged for all keys of the selected database. */
  isOnlyOwner(user: string): boolean {
    return this.#table.isOnlyOwner(user)
  }

  /**
   * Returns about `count` keys, capped at about 1,000. An iteration starts and ends with cursor 0. It returns
   * each key that exists throughout exactly once, even across a failover.
   */
  scan(cursor: number, count: number): ScanPage {
    const keys: ByteString[] = []
    let next = cursor
    let bytes = 0
    const visit = (key: ByteString) => {
      keys.push(key)
      bytes += key.length
    }
    do {
      this.#meter?.spend(SCAN_BUCKET_WORK)
      next = this.#table.scanBuckets(next, 0, visit)
    } while (next !== 0 && keys.length < Math.min(count, SCAN_KEYS_MAX) && bytes < SCAN_BYTES_MAX)
    for (const key of keys) this.#meter?.spend(workOf(key))
    return {
      cursor: keys.length < this.#table.keyCount ? next : 0,
      keys: keys.filter((key) => this.has(key)),
    }
  }

  /** Examines all keys, but a key without the prefix costs far less than in `scan`. */
  keysWithPrefix(prefix: ByteString): ByteString[] {
    const keys: ByteString[] = []
    const spend = (work: number) => this.#meter?.spend(work)
    this.#table.searchPrefix(prefix, spend, (key) => {
      spend(workOf(key))
      keys.push(key)
    })
    return this.#table.expiringCount === 0 ? keys : keys.filter((key) => this.has(key))
  }

  /** Replaces a key of any type, including its deadline. */
  setString(key: ByteString, value: ByteString, deadlineMs = NO_DEADLINE): void {
    this.checkSize('the string', value.length, 'value')
    const previous = this.#find(key)
    // A string that more than doubles is mostly the writer's data, and counts as a new key.
    const keepsOwner =
      previous !== undefined &&
      previous.owner !== this.#user &&
      memoryBytesOf(key, value) <= 2 * memoryBytesOf(key, previous.value)
    const owner = keepsOwner ? previous.owner : this.#user
    this.#trackOwner(owner)
    this.#put(key, { value, deadlineMs, owner })
  }

  /** Replaces a range within a string, and keeps its deadline. A missing key counts as an empty string. */
  spliceString(key: ByteString, start: number, deleteCount: number, text: ByteString): void {
    const previous = this.#find(key) as Entry<ByteString> | undefined
    const value = previous?.value ?? ''
    if (previous === undefined || text.length >= value.length || this.featureLevel < LARGE_VALUE_LEVEL) {
      const edited = value.slice(0, start) + text + value.slice(start + deleteCount)
      this.setString(key, edited, previous?.deadlineMs)
      return
    }
    this.checkSize('the string', value.length - deleteCount + text.length, 'value')
    this.#trackOwner(previous.owner)
    this.#event.spliceString(key, start, deleteCount, text)
    const undo = this.#table.spliceString(key, start, deleteCount, text)
    this.#record(key, workOf(key) + (start === value.length ? 0 : value.length >> 10), undo)
  }

  /** Returns an object that is replaced whenever a long string changes, under which results can be cached. */
  versionOf(key: ByteString): object | undefined {
    return this.#table.versionOf(key)
  }

  /** Does nothing if the key is missing. */
  setDeadline(key: ByteString, deadlineMs: number): void {
    const entry = this.#find(key)
    if (entry !== undefined) this.#setAttributes(key, { value: entry.value, deadlineMs, owner: entry.owner })
  }

  /** Returns whether the key existed. */
  delete(key: ByteString): boolean {
    if (!this.has(key)) return false
    this.#remove(key)
    return true
  }

  /** Moves a value and its deadline, and overwrites `to`. Does nothing if `from` is missing. */
  rename(from: ByteString, to: ByteString, toDatabase = this.database): void {
    const { database } = this
    const entry = this.#find(from)
    if (entry === undefined || (from === to && database === toDatabase)) return
    // A checkpoint in progress may have passed `to`, but not `from`. A replay then needs the whole value.
    const isByReference = this.#checkpointCount === 0 && this.featureLevel >= LARGE_VALUE_LEVEL
    this.select(toDatabase)
    // The previous owner may have no permission to delete the new key.
    this.#put(to, { ...entry, owner: this.#user }, isByReference ? qualifiedKey(database, from) : undefined)
    this.select(database)
    this.#remove(from)
  }

  /** Deletes all keys of the selected database, in time that does not depend on their number. */
  flush(): void {
    const previous = this.#table
    if (previous.keyCount === 0) return
    this.#replaceTable(new EntryTable(this.#memory, previous.secret))
    this.#event.flush()
    this.#record(null, 50, () => this.#replaceTable(previous))
  }

  /** Sets a field of a hash. Returns whether the field is new. */
  setField(key: ByteString, field: ByteString, value: ByteString): boolean {
    const entry = this.#open(key, Hash)
    const bytesBefore = entry.value.memoryBytes
    const previous = entry.value.set(storedCopy(field), storedCopy(value))
    this.#event.setFields(key, [field, value])
    this.#finishEdit(key, entry, bytesBefore, 0, () => entry.value.set(field, previous))
    return previous === undefined
  }

  /** Deletes a field of a hash. Returns whether the field existed. */
  deleteField(key: ByteString, field: ByteString): boolean {
    const entry = this.#findCollection(key, Hash)
    if (entry?.value.get(field) === undefined) return false
    const bytesBefore = entry.value.memoryBytes
    const previous = entry.value.set(field, undefined)
    this.#event.deleteField(key, field)
    this.#finishEdit(key, entry, bytesBefore, HASH_DELETION_WORK, () =>
      entry.value.set(storedCopy(field), previous),
    )
    return true
  }

  /** Replaces a range of a list, and returns the removed items. The range is clamped to the list. */
  splice(
    key: ByteString,
    start: number,
    deleteCount: number,
    items: readonly ByteString[] = [],
  ): ByteString[] {
    const size = this.#findCollection(key, List)?.value.size ?? 0
    const index = clamp(start, size)
    const count = clamp(deleteCount, size - index)
    const addedCount = items.length
    if (count + addedCount === 0) return []
    const entry = this.#open(key, List)
    const bytesBefore = entry.value.memoryBytes
    this.#event.spliceList(key, index, count, items)
    const removed = entry.value.splice(index, count, items.map(storedCopy))
    const work = spliceWork(count + addedCount, size - index)
    this.#finishEdit(key, entry, bytesBefore, work, () => entry.value.splice(index, addedCount, removed))
    return removed.slice()
  }

  /** Adds or deletes members of a set. Returns how many of them were new, or existed. */
  editSet(key: ByteString, action: 'add' | 'delete', members: readonly ByteString[]): number {
    let count = 0
    for (let start = 0; start < members.length; start += SET_EDIT_MEMBERS_MAX) {
      const part = members.slice(start, start + SET_EDIT_MEMBERS_MAX)
      this.#meter?.spend(sumBy(part, (member) => 1.5 * workOf(member)))
      const entry = action === 'add' ? this.#open(key, UnorderedSet) : this.#findCollection(key, UnorderedSet)
      if (entry === undefined) break
      const set = entry.value
      const bytesBefore = set.memoryBytes
      // The copies also serve the undo log, which puts deleted members back.
      const changed = part.map(storedCopy).filter((member) => set[action](member))
      if (changed.length === 0) continue
      count += changed.length
      this.#event.editSet(key, action, changed)
      this.#finishEdit(key, entry, bytesBefore, 0, () => {
        for (const member of changed) set[action === 'add' ? 'delete' : 'add'](member)
      })
    }
    return count
  }

  /** Adds a member to a sorted set or changes its score. Returns whether the member is new. */
  setScore(key: ByteString, member: ByteString, score: number): boolean {
    const entry = this.#open(key, SortedSet)
    const set = entry.value
    if (set.scoreOf(member) === score) return false
    const bytesBefore = set.memoryBytes
    const oldRank = set.rankOf(member)
    const undoRemoval = oldRank === undefined ? null : this.#spliceSortedSet(key, set, oldRank, 1, NO_MEMBERS)
    const rank = set.countBefore(member, score)
    const undoInsertion = this.#spliceSortedSet(key, set, rank, 0, {
      members: [storedCopy(member)],
      scores: [score],
    })
    const work = (sortedSetWork(1, set.size) + Math.log2(set.size) / 8) * (oldRank === undefined ? 1 : 2)
    this.#finishEdit(key, entry, bytesBefore, work, () => {
      undoInsertion()
      undoRemoval?.()
    })
    return oldRank === undefined
  }

  /** Deletes the members of a sorted set that have a rank in `[start, end)`. */
  deleteRanks(key: ByteString, start: number, end: number): void {
    const entry = this.#findCollection(key, SortedSet)
    if (entry === undefined) return
    const { size, memoryBytes } = entry.value
    const rank = clamp(start, size)
    const count = clamp(end, size) - rank
    if (count <= 0) return
    const undo = this.#spliceSortedSet(key, entry.value, rank, count, NO_MEMBERS)
    this.#finishEdit(key, entry, memoryBytes, sortedSetWork(count, size), undo)
  }

  /** Deletes a member of a sorted set. Returns whether the member existed. */
  deleteMember(key: ByteString, member: ByteString): boolean {
    const rank = this.#findCollection(key, SortedSet)?.value.rankOf(member)
    if (rank !== undefined) this.deleteRanks(key, rank, rank + 1)
    return rank !== undefined
  }

  /** Deletes expired keys for about `workMax` µs, in its own transaction. Returns true if more may remain. */
  sweep(nowMs: number, workMax: number): boolean {
    this.begin(NO_USER, nowMs)
    const { database } = this
    let work = 0
    for (let count = 0; count < DATABASE_COUNT && work < workMax; count++) {
      this.select(this.#sweepStart)
      this.#sweepStart = (this.#sweepStart + 1) % DATABASE_COUNT
      if (this.#table.expiringCount === 0) continue
      for (const key of this.#table.expiredKeys(this.#clockMs)) {
        if (key !== null) this.#expire(key)
        work += key === null ? SWEEP_PAGE_WORK : 2 * workOf(key)
        if (work >= workMax) break
      }
    }
    this.select(database)
    this.commit()
    return work >= workMax
  }

  /**
   * Returns the changes since the last call as one event, or null if there are none. Reads can expire keys,
   * so call it after reads too. With `isForced`, returns at least an event that holds the clock.
   */
  takeEvent(isForced = false): Buffer | null {
    assert(this.#lastChange === null, 'a keyspace transaction is still open')
    if (this.#event.length === 0 && !this.#mustLogClock && !isForced) return null
    const event = this.#event.take(this.#clockMs, this.#table.secret)
    this.#ownEvents.add(event)
    this.#mustLogClock = false
    this.#bytesSinceStep += event.length
    this.#committedBytes = 0
    return event
  }

  /** Replays an event. Skips a Buffer that `takeEvent` of this store returned, which is already applied. */
  apply(event: Buffer): void {
    if (this.#ownEvents.delete(event)) return
    const reader = new EventReader(event)
    if (this.#needsSecret) this.#createTables(reader.secret)
    this.#clockMs = Math.max(this.#clockMs, reader.clockMs)
    const flags = reader.checkpointFlags
    if (flags !== null) {
      if (this.#appliedCheckpoint === 'complete') return
      if (flags & CHECKPOINT_FLAGS.first) this.#appliedCheckpoint = 'started'
      if (flags & CHECKPOINT_FLAGS.last && this.#appliedCheckpoint === 'started')
        this.#appliedCheckpoint = 'complete'
    }
    reader.applyTo(this.#tables, this.#memory)
    this.select(this.database)
  }

  /**
   * Yields the clock and all keys. Transactions may run between two steps, if their event is taken. A step
   * grows with the size of those events, so that large writes do not outpace the checkpoint.
   */
  *checkpoint(): Generator<Buffer, void, undefined> {
    const writer = new EventWriter()
    writer.startCheckpointEvent()
    let flags: number = CHECKPOINT_FLAGS.first
    let stepBytes = CHECKPOINT_EVENT_BYTES_MIN
    // The keys that did not fit in the event. They are read again after the pause.
    const postponed: ByteString[] = []
    const write = (key: ByteString, entry: Entry | undefined) => {
      assert(this.pendingBytes === 0, 'a keyspace checkpoint would include changes that are not logged')
      if (writer.length >= stepBytes) postponed.push(key)
      else if (entry !== undefined) writer.put(key, entry)
    }
    const tryCopy = (entry: EncodedEntry) => this.pendingBytes === 0 && writer.tryPutEncoded(entry)
    let cursor = 0
    this.#checkpointCount++
    do {
      const { database } = writer
      const table = this.#tables[database]!
      cursor = table.keyCount === 0 ? 0 : table.scanBuckets(cursor, PREFETCH_COUNT_MAX, write, tryCopy)
      while (postponed.length > 0 || writer.length >= stepBytes) {
        this.#bytesSinceStep = 0
        yield writer.takeCheckpointEvent(this.#clockMs, this.#table.secret, flags)
        writer.startCheckpointEvent()
        flags = 0
        stepBytes = Math.min(CHECKPOINT_EVENT_BYTES_MIN + this.#bytesSinceStep, CHECKPOINT_EVENT_BYTES_MAX)
        for (const key of postponed.splice(0)) write(key, this.#tables[database]!.get(key))
      }
    } while (cursor !== 0 || ++writer.database < this.#tables.length)
    this.#checkpointCount--
    yield writer.takeCheckpointEvent(this.#clockMs, this.#table.secret, flags + CHECKPOINT_FLAGS.last)
  }

  get #needsSecret(): boolean {
    const { low, high } = this.#table.secret
    return low === 0 && high === 0 && this.#tables.every(({ keyCount }) => keyCount === 0)
  }

  #createTables(secret: HashSecret): void {
    this.#tables = Array.from({ length: INTERNAL_DATABASE + 1 }, () => new EntryTable(this.#memory, secret))
    this.select(this.database)
  }

  #replaceTable(table: EntryTable): void {
    this.#tables[this.database] = this.#table.replaceWith(table)
    this.#table = table
  }

  #end(): void {
    if (this.#oversized.size > 0) this.#oversized.clear()
    this.#lastChange = null
    this.#committedBytes = this.#event.length
    this.#uncommittedExpiries = 0
    this.#meter = undefined
  }

  #usageOf({ size, dataBytes }: Collection): number {
    return Math.max(size / ELEMENTS_MAX, dataBytes / this.limits.collection)
  }

  #checkCollections(): void {
    for (const { size, dataBytes } of this.#oversized) {
      checkLimit('the collection', size, 'elements', ELEMENTS_MAX)
      this.checkSize('the collection', dataBytes, 'collection')
    }
  }

  /** Returns undefined if the user holds no memory. The pool replaces an account only after it has been empty. */
  #accountOf(user: string): MemoryAccount | undefined {
    const last = this.#account
    if (last?.user !== user || last.usedBytes === 0) this.#account = this.#memory.users.get(user)
    return this.#account
  }

  #checkMemory(): void {
    const account = this.#accountOf(this.#user)
    const addedBytes = (account?.usedBytes ?? 0) - this.#userBytesBefore
    if (account === undefined || addedBytes <= 0 || account.freeBytes >= 0) return
    // `rejection` expects bytes that are not charged yet.
    account.add(-addedBytes)
    const rejection = account.rejection(addedBytes)
    account.add(addedBytes)
    if (rejection !== null)
      throw new LimitError(
        `OOM command not allowed: ${Buffer.from(rejection).toString('latin1')}; your keys use ${this.#userBytesBefore} bytes: delete keys, or raise the limit`,
        'memory',
      )
  }

  #find(key: ByteString): Entry | undefined {
    const entry = key.length > KEY_BYTES_MAX ? undefined : this.#table.get(key)
    if (entry === undefined || entry.deadlineMs >= this.#clockMs) return entry
    this.#expire(key)
    return undefined
  }

  #findCollection<Type extends Collection>(key: ByteString, type: new () => Type): Entry<Type> | undefined {
    const entry = this.#find(key)
    if (entry !== undefined && !(entry.value instanceof type))
      throw new TypeError(`the key is not a ${type.name}`)
    return entry as Entry<Type> | undefined
  }

  #open<Type extends Collection>(key: ByteString, type: new () => Type): Entry<Type> {
    const existing = this.#findCollection(key, type)
    if (existing !== undefined) return existing
    const created = { value: new type(), deadlineMs: NO_DEADLINE, owner: this.#user }
    this.#put(key, created)
    return created
  }

  #expire(key: ByteString): void {
    this.#mustLogClock = true
    this.#uncommittedExpiries++
    this.#remove(key)
  }

  #remove(key: ByteString): void {
    this.#event.delete(key)
    this.#replace(key, undefined, 0)
  }

  /** `source` is the `qualifiedKey` that has the value already. */
  #put(key: ByteString, entry: Entry, source?: ByteString): void {
    checkLimit('the key', key.length, 'bytes', KEY_BYTES_MAX)
    const start = this.#event.length
    const { value } = entry
    if (source === undefined || typeof value === 'string') this.#event.put(key, entry)
    else this.#event.putFrom(key, entry, source)
    // Each element of a hash is two strings.
    const stringCount = typeof value === 'string' || source ? 0 : value.size * (value.type === 'hash' ? 2 : 1)
    this.#replace(key, entry, spliceWork(stringCount, 0) + ((this.#event.length - start) >> 10))
    checkLimit('the database', this.#table.keyCount, 'keys', KEYS_MAX)
  }

  #setAttributes(key: ByteString, entry: Entry): void {
    this.#event.setAttributes(key, entry)
    this.#replace(key, entry, 0)
  }

  #replace(key: ByteString, entry: Entry | undefined, work: number): void {
    const previous = this.#table.get(key)
    this.#table.set(key, entry)
    this.#record(key, workOf(key) + work, previous)
  }

  /** Returns the function that reverts the change. */
  #spliceSortedSet(
    key: ByteString,
    set: SortedSet,
    rank: number,
    count: number,
    added: ScoredMembers,
  ): () => void {
    const removed = set.splice(rank, count, added)
    this.#event.spliceSortedSet(key, rank, count, added)
    return () => set.splice(rank, added.members.length, removed)
  }

  /** Charges a collection that has just been changed in place. */
  #finishEdit(
    key: ByteString,
    entry: Entry<Collection>,
    bytesBefore: number,
    work: number,
    undo: () => void,
  ): void {
    const { value, owner } = entry
    const addedBytes = value.memoryBytes - bytesBefore
    this.#trackOwner(owner)
    this.#table.charge(owner, addedBytes)
    this.#record(key, workOf(key) + work, () => {
      undo()
      this.#table.charge(owner, -addedBytes)
    })
    const usage = addedBytes > 0 ? this.#usageOf(value) : 0
    if (usage > 1) this.#oversized.add(value)
    if (usage >= CAPACITY_WARNING_USAGE && value.size > 1) this.#crowded.add(qualifiedKey(this.database, key))
    if (value.size === 0) this.#remove(key)
  }

  /** Call this before a key of `owner` changes in size. */
  #trackOwner(owner: string): void {
    if (owner === this.#user) return
    this.#ownerBytesBefore ??= new Map()
    getOrCreate(this.#ownerBytesBefore, owner, () => this.#memory.of(owner).usedBytes)
  }

  /** Lets a user enlarge the keys of others only as far as one resource may fill their share. */
  #checkOwners(bytesBefore: ReadonlyMap<string, number>): void {
    for (const [owner, bytes] of bytesBefore) {
      const { usedBytes, freeBytes } = this.#memory.of(owner)
      const { limits } = this.#memory
      if (usedBytes <= Math.max(bytes, ((usedBytes + freeBytes) * limits.resourcePercent()) / 100)) continue
      throw new LimitError(
        `OOM ${limits.reject('resource', owner, "another user's key")}: delete unused keys`,
        'memory',
      )
    }
  }

  /** Adds a change to the undo log. Nothing may throw between the change and this call. */
  #record(target: Change['target'], work: number, undo: Change['undo']): void {
    this.#lastChange = { database: this.database, target, undo, previous: this.#lastChange }
    this.#meter?.spend(work)
    this.checkSize('the writes of the request', this.#event.length - this.#committedBytes, 'writes')
  }
}

/** Returns a change and those before it, latest first. */
function changesFrom(last: Change | null): Change[] {
  const changes: Change[] = []
  for (let change = last; change !== null; change = change.previous) changes.push(change)
  return changes
}

function clamp(value: number, max: number): number {
  return Math.max(0, Math.min(value, max))
}

/** The cost of hashing and copying a key. */
function workOf(key: ByteString): number {
  return 0.5 + key.length / 256
}

/** The cost of adding or removing elements, and of shifting those that follow them in their chunk. */
function spliceWork(changedCount: number, shiftedCount: number): number {
  return changedCount / 6 + Math.min(shiftedCount, CHUNK_LENGTH_MAX) / 500
}

/** The cost of adding or removing the members of a sorted set, which has two sequences and a map. */
function sortedSetWork(changedCount: number, size: number): number {
  return spliceWork(2 * changedCount, size)
}
