import { textBytes } from '../../../base/byte-account.ts'
import { getOrCreate } from '../../../base/collections.ts'

/** The maximum number of different names, and of different retry policies, among the jobs of a queue. */
export const TEXTS_MAX = 1_000
/** A smaller table keeps its unused texts, so that the counters of a job name outlive its jobs. */
const REUSE_SIZE_MIN = 200
/** The memory of an entry without its text. */
const ENTRY_BYTES = 700

/** Assigns a text to a number in the rows of a queue. */
export type TextDefinition = readonly [id: number, text: string]

/** A text, and the number of rows that refer to it. */
export interface TextEntry {
  /** Null until the definition is replayed, or if a log repair has discarded it. */
  text: string | null
  rowCount: number
}

/** Numbers the texts that many jobs of a queue share, so that a row needs two bytes for each. 0 is the empty text. */
export class TextTable<Entry extends TextEntry> {
  memoryBytes = 0
  readonly #entries = new Map<number, Entry>()
  readonly #ids = new Map([['', 0]])
  readonly #create: () => Entry

  constructor(create: () => Entry) {
    this.#create = create
    this.get(0).text = ''
  }

  /** The number of entries, including that of the empty text. */
  get size(): number {
    return this.#entries.size
  }

  get(id: number): Entry {
    return getOrCreate(this.#entries, id, this.#create)
  }

  idOf(text: string): number | undefined {
    return this.#ids.get(text)
  }

  entries(): Iterable<[id: number, entry: Entry]> {
    return this.#entries
  }

  /** Chooses a number for each text, without changing the table. Returns null if they do not fit. */
  plan(texts: Iterable<string>): { readonly ids: Map<string, number>; readonly addedBytes: number } | null {
    const ids = new Map<string, number>()
    for (const text of texts) if (text !== '') ids.set(text, this.idOf(text) ?? 0)
    let next = 1
    let addedBytes = 0
    for (const [text, id] of ids) {
      if (id > 0) continue
      while (!this.#isFree(next, ids)) next++
      if (next > TEXTS_MAX) return null
      ids.set(text, next++)
      addedBytes += bytesOf(text)
    }
    return { ids, addedBytes }
  }

  #isFree(id: number, needed: ReadonlyMap<string, number>): boolean {
    const entry = this.#entries.get(id)
    if (entry === undefined) return true
    return (
      this.#ids.size + needed.size > REUSE_SIZE_MIN && entry.rowCount === 0 && !needed.has(entry.text ?? '')
    )
  }

  define([id, text]: TextDefinition): void {
    const before = this.get(id)
    if (before.text === text) return
    if (before.text !== null) {
      this.memoryBytes -= bytesOf(before.text)
      this.#ids.delete(before.text)
      if (before.rowCount === 0) this.#entries.delete(id)
    }
    this.get(id).text = text
    this.#ids.set(text, id)
    this.memoryBytes += bytesOf(text)
  }

  /** Returns the definitions of up to `count` numbers from `first` on. */
  definitions(first: number, count: number): TextDefinition[] {
    return [...this.#entries]
      .flatMap(([id, { text }]) => (text && id >= first && id < first + count ? [[id, text] as const] : []))
      .sort(([a], [b]) => a - b)
  }
}

function bytesOf(text: string): number {
  return ENTRY_BYTES + textBytes(text)
}
