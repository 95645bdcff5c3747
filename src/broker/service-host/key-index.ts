import { rethrowAssertion } from '../../base/assert.ts'
import { getOrCreate } from '../../base/collections.ts'
import { boundedString, integerInRange, listOf, objectOf } from '../../base/peer-schemas.ts'
import { SerialQueue } from '../../base/serial-queue.ts'
import { TimeSlice } from '../../base/time-slice.ts'
import {
  KEY_SEARCH_KEYS_MAX,
  KEY_SEARCH_RECORDS_MAX,
  type KeySearch,
  type KeySearchResult,
} from '../../state-machine/service/input/source-topics.ts'
import type { Partition } from '../partition/partition.ts'
import { SourcePartition } from '../partition/service-input-partition.ts'
import {
  type LeaderRouting,
  type PartitionLeaderQuery,
  registerLeaderQuery,
  type SourceDependencies,
} from './partition-leader-query.ts'
import { bytesPerRecord, OffsetSearch } from './record-lookup.ts'

/** The number of offsets that are indexed, and dropped from the index, together. */
const BLOCK_OFFSETS = 4_096
const BLOCK_BYTES = BLOCK_OFFSETS * Int32Array.BYTES_PER_ELEMENT
/** After this time, a search returns what it has found so far. */
const SEARCH_MS_MAX = 500
/** The number of hash bits that select an entry in the table that rules out most records. */
const FILTER_MASK = 0xffff

const isKeySearch = objectOf({
  keys: listOf(boundedString(1_000), KEY_SEARCH_KEYS_MAX),
  startOffset: integerInRange(0),
  endOffset: integerInRange(0),
  limit: integerInRange(1, KEY_SEARCH_RECORDS_MAX),
})

type Dependencies = Pick<SourceDependencies, 'batchThreads' | 'environment'>

/** The key hashes of `BLOCK_OFFSETS` consecutive offsets, of which those below `endOffset` are filled in. */
interface Block {
  readonly hashes: Int32Array
  endOffset: number
}

/**
 * Serves `SourceTopics.findByKeys` on the partitions that this broker leads, and returns the function that sends it.
 * @param bytesMax Returns the memory that the index of one partition may use.
 */
export function registerKeySearch(
  dependencies: LeaderRouting & SourceDependencies,
  bytesMax: () => number,
): PartitionLeaderQuery<KeySearch, KeySearchResult> {
  const indexes = new WeakMap<Partition, KeyIndex>()
  return registerLeaderQuery(dependencies, 'source-keys', isKeySearch, async (partition, search) => {
    const { replica } = partition
    const index = getOrCreate(indexes, partition, () => {
      const unsubscribe = replica.onCommit(() => {
        if (replica.isReadyLeader) return
        indexes.delete(partition)
        unsubscribe()
      })
      return new KeyIndex(partition, dependencies, bytesMax)
    })
    void index.catchUp()
    return (await index.search(search).catch(rethrowAssertion)) ?? null
  })
}

/**
 * Finds the records with given keys in a partition without reading the others (ADR 83). It holds a 32-bit hash of
 * the key of each committed record, and only in memory: a new leader rebuilds it, newest records first. If the
 * memory does not suffice, older records are searched by reading them.
 */
class KeyIndex {
  readonly #partition: Partition
  readonly #dependencies: Dependencies
  readonly #bytesMax: () => number
  /** The blocks by their first offset. */
  readonly #blocks = new Map<number, Block>()
  readonly #reads = new SerialQueue()
  #isCatchingUp = false

  constructor(partition: Partition, dependencies: Dependencies, bytesMax: () => number) {
    this.#partition = partition
    this.#dependencies = dependencies
    this.#bytesMax = bytesMax
  }

  /** Indexes the records that are missing from the index, and drops those that are deleted or too old. */
  async catchUp(): Promise<void> {
    if (this.#isCatchingUp) return
    this.#isCatchingUp = true
    const { replica } = this.#partition
    const oldest = this.#oldestBlock()
    for (const base of this.#blocks.keys()) if (base < oldest) this.#blocks.delete(base)
    const endOffset = replica.lastStableOffset
    try {
      for (let base = blockOf(endOffset); base >= oldest && replica.isReadyLeader; base -= BLOCK_OFFSETS)
        await this.#hashesOf(base, endOffset)
    } catch (error) {
      // A search reports the read error, and the next call continues.
      rethrowAssertion(error)
    }
    this.#isCatchingUp = false
  }

  /** Runs a search. Rejects if the partition cannot be read. */
  async search({ keys, limit, ...range }: KeySearch): Promise<KeySearchResult> {
    const { replica } = this.#partition
    const { environment } = this.#dependencies
    const startOffset = Math.max(range.startOffset, this.#partition.startOffset)
    if (keys.length === 0) return { records: [], nextOffset: null }
    const wanted = new Set(keys.map((key) => Buffer.from(key)).map((key) => hashOf(key, 0, key.length)))
    const filter = new Uint8Array(FILTER_MASK + 1)
    for (const hash of wanted) filter[hash & FILTER_MASK] = 1
    const deadlineMs = environment.monotonicMs() + SEARCH_MS_MAX
    const timeSlice = new TimeSlice(environment)
    const offsets: number[] = []
    let offset = Math.min(range.endOffset, replica.lastStableOffset)
    while (offset > startOffset && offsets.length < limit) {
      const base = blockOf(offset - 1)
      const hashes = await this.#hashesOf(base, offset)
      for (const first = Math.max(base, startOffset); offset > first && offsets.length < limit; ) {
        const hash = hashes[--offset - base]!
        if (filter[hash & FILTER_MASK] === 1 && wanted.has(hash)) offsets.push(offset)
      }
      if (environment.monotonicMs() > deadlineMs) break
      if (timeSlice.isExpired) await timeSlice.next()
    }
    const names = new Set(keys)
    const records = (await this.#read(offsets.reverse())).filter(({ key }) => names.has(String(key)))
    return { records: records.reverse(), nextOffset: offset > startOffset ? offset : null }
  }

  async #read(offsets: readonly number[]) {
    if (offsets.length === 0) return []
    const search = new OffsetSearch(this.#reader(), offsets, Number.POSITIVE_INFINITY)
    await search.run(bytesPerRecord(this.#partition))
    if (search.endOffset <= offsets.at(-1)!) throw new Error('the records of a key search are too large')
    return search.records
  }

  /** Returns the first offset of the oldest block that the index may keep. */
  #oldestBlock(): number {
    const { replica } = this.#partition
    const offsetCount = Math.floor(this.#bytesMax() / BLOCK_BYTES) * BLOCK_OFFSETS
    return blockOf(Math.max(this.#partition.startOffset, replica.lastStableOffset - offsetCount))
  }

  /** Returns the hashes of the block that starts at `base`, after reading any that are missing below `endOffset`. */
  #hashesOf(base: number, endOffset: number): Int32Array | Promise<Int32Array> {
    const block = this.#blocks.get(base) ?? { hashes: new Int32Array(BLOCK_OFFSETS), endOffset: base }
    const until = Math.min(endOffset, base + BLOCK_OFFSETS)
    if (block.endOffset >= until) return block.hashes
    if (base >= this.#oldestBlock()) this.#blocks.set(base, block)
    return this.#reads.run(async () => {
      const reader = this.#reader()
      for (let from = Math.max(block.endOffset, reader.startOffset); from < until; from = block.endOffset) {
        block.endOffset = await reader.visit(from, ({ offset, bytes, keyPosition, keyLength }) => {
          if (offset < until) block.hashes[offset - base] = hashOf(bytes, keyPosition, keyLength)
          return offset < until
        })
        if (block.endOffset === from) throw new Error(`no records follow offset ${from}`)
      }
      return block.hashes
    })
  }

  #reader(): SourcePartition {
    const { batchThreads, environment } = this.#dependencies
    return new SourcePartition(this.#partition, batchThreads, environment)
  }
}

function blockOf(offset: number): number {
  return offset - (offset % BLOCK_OFFSETS)
}

/** Computes the 32-bit FNV-1a hash of a range of bytes. */
function hashOf(bytes: Buffer, position: number, length: number): number {
  let hash = 0x811c9dc5 | 0
  for (let index = 0; index < length; index++) hash = Math.imul(hash ^ bytes[position + index]!, 0x01000193)
  return hash
}
