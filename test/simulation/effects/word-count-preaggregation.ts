import { type RecordCursor, readRecord } from '../../../src/protocol/records.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import type { SourceDigest } from '../../../src/state-machine/service/input-aggregation.ts'

/** One state machine's share of a pre-aggregated summary of input records: record names, by word. */
export interface DigestedWords {
  readonly isFine: boolean
  readonly names: ReadonlyMap<string, readonly string[]>
}

const RECORDS_MAX = 8

/** A digest (pre-aggregated summary of source records) that groups record names by word. */
export class WordDigest implements SourceDigest {
  readonly #machineCount: number
  readonly #isFine: boolean
  readonly #names = new Map<string, string[]>()
  #recordCount = 0

  constructor(machineCount: number, isFine: boolean) {
    this.#machineCount = machineCount
    this.#isFine = isFine
  }

  add(record: RecordCursor): boolean {
    if (this.#recordCount === RECORDS_MAX) return false
    this.#recordCount++
    const { key, value } = readRecord(record)
    const names = this.#names.get(String(key)) ?? []
    this.#names.set(String(key), [...names, String(value)])
    return true
  }

  partOf(partition: number): DigestedWords {
    const own = [...this.#names].filter(([word]) => partitionOfKey(word, this.#machineCount) === partition)
    return { isFine: this.#isFine, names: new Map(own) }
  }
}
