/** A counter's position in a `ChangeFeed`. */
interface Entry {
  readonly name: string
  sequence: number
  older: Entry | null
  newer: Entry | null
}

/** The sequence numbers per block. Finding a cursor visits at most the entries of one block. */
const BLOCK_SIZE = 1_024
/** One read skips at most this many counters that the feed has already. It lists the rest again, which is harmless. */
const SKIPS_MAX = 10_000

const blockOf = (sequence: number) => Math.floor(sequence / BLOCK_SIZE)

/**
 * Lists the counters of one namespace and partition in the order of their latest change. It exists only in the
 * leader's memory, from the first read by another cluster. A cursor of another feed starts a full pass.
 */
export class ChangeFeed {
  readonly #id: string
  readonly #entries = new Map<string, Entry>()
  /** The counters that existed before the feed. They are added as readers reach the end. */
  readonly #existing: Iterator<readonly [string, unknown]>
  /** A sentinel that precedes the oldest entry. */
  readonly #head: Entry = { name: '', sequence: 0, older: null, newer: null }
  /** The newest entry of each block that has entries, in ascending order. */
  readonly #blockEnds = new Map<number, Entry>()
  #newest = this.#head
  #sequence = 0
  #skipsLeft = 0

  constructor(id: string, existing: Iterator<readonly [string, unknown]>) {
    this.#id = id
    this.#existing = existing
  }

  /** Moves a counter to the end of the feed. */
  touch(name: string): void {
    const entry = this.#entries.get(name) ?? { name, sequence: 0, older: null, newer: null }
    if (entry.older === null) this.#entries.set(name, entry)
    else this.#unlink(entry)
    entry.sequence = ++this.#sequence
    entry.older = this.#newest
    entry.newer = null
    this.#newest.newer = entry
    this.#newest = entry
    this.#blockEnds.set(blockOf(entry.sequence), entry)
  }

  remove(name: string): void {
    const entry = this.#entries.get(name)
    if (this.#entries.delete(name)) this.#unlink(entry!)
  }

  #unlink({ older, newer, sequence }: Entry): void {
    const block = blockOf(sequence)
    if (newer === null || blockOf(newer.sequence) !== block) {
      if (older !== this.#head && blockOf(older!.sequence) === block) this.#blockEnds.set(block, older!)
      else this.#blockEnds.delete(block)
    }
    older!.newer = newer
    if (newer === null) this.#newest = older!
    else newer.older = older
  }

  /** Yields the counters that changed after `cursor`, each with its own cursor. Consume it synchronously. */
  *after(cursor: string): Generator<readonly [name: string, cursor: string], void, undefined> {
    this.#skipsLeft = SKIPS_MAX
    for (let entry = this.#find(cursor); entry.newer !== null || this.#addExisting(); ) {
      entry = entry.newer!
      yield [entry.name, `${this.#id} ${entry.sequence} ${entry.name}`]
    }
  }

  /** Appends the next counter that has not changed since the feed started. Returns false if none is left. */
  #addExisting(): boolean {
    for (let next = this.#existing.next(); next.done !== true; next = this.#existing.next()) {
      const entry = this.#entries.get(next.value[0])
      // The reader is at the newest entry, so that one must not move.
      if (entry !== undefined && (this.#skipsLeft-- > 0 || entry === this.#newest)) continue
      this.touch(next.value[0])
      return true
    }
    return false
  }

  /** Returns the newest entry that is not after `cursor`. */
  #find(cursor: string): Entry {
    const [, id, digits, name = ''] = /^(\S+) (\d+) (.*)$/s.exec(cursor) ?? []
    const sequence = Number(digits)
    if (id !== this.#id || sequence > this.#sequence) return this.#head
    let entry = this.#entries.get(name)
    if (entry?.sequence === sequence) return entry
    entry = this.#newest
    for (const [block, end] of this.#blockEnds) {
      if (block < blockOf(sequence)) continue
      entry = end
      break
    }
    while (entry.sequence > sequence) entry = entry.older!
    return entry
  }
}
