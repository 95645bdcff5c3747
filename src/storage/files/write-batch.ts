import { writeSync } from 'node:fs'

const WRITES_MAX = 128
/** Each write has a descriptor, a file position and a length. `execute` replaces the length with the bytes written. */
const FIELD_COUNT = 3
const TABLE_START = 8
const DATA_START = TABLE_START + WRITES_MAX * FIELD_COUNT * Float64Array.BYTES_PER_ELEMENT
const DATA_BYTES = 1048576

/** The errors of a batch, by the index of the write. A cloned `Error` would lose its code. */
export type WriteErrors = Record<number, { readonly code: string | undefined; readonly message: string }>

/**
 * File writes in memory that two threads share. One thread calls `add` and `submit`, and then leaves the memory alone until the
 * other thread reports that `execute` has returned.
 */
export class WriteBatch {
  readonly memory: SharedArrayBuffer
  readonly #submittedCount: Int32Array
  readonly #table: Float64Array
  readonly #data: Buffer
  #count = 0
  #byteLength = 0

  constructor(memory = new SharedArrayBuffer(DATA_START + DATA_BYTES)) {
    this.memory = memory
    this.#submittedCount = new Int32Array(memory, 0, 1)
    this.#table = new Float64Array(memory, TABLE_START, WRITES_MAX * FIELD_COUNT)
    this.#data = Buffer.from(memory, DATA_START)
  }

  /** Copies a write of `byteLength` bytes. Returns false if the batch is full. */
  add(fd: number, buffers: readonly Buffer[], byteLength: number, position: number): boolean {
    if (this.#count === WRITES_MAX || this.#byteLength + byteLength > DATA_BYTES) return false
    const row = FIELD_COUNT * this.#count++
    this.#table[row] = fd
    this.#table[row + 1] = position
    this.#table[row + 2] = byteLength
    for (const buffer of buffers) {
      // `set` and `copy` move unaligned shared memory byte by byte. `fill` uses memcpy.
      if (buffer.length > 0) this.#data.fill(buffer, this.#byteLength, this.#byteLength + buffer.length)
      this.#byteLength += buffer.length
    }
    return true
  }

  submit(): void {
    Atomics.store(this.#submittedCount, 0, this.#count)
    Atomics.notify(this.#submittedCount, 0)
    this.#count = 0
    this.#byteLength = 0
  }

  /** Blocks until the other thread calls `submit`, and performs the writes. Returns null if none failed. */
  execute(): WriteErrors | null {
    // The notification for the previous batch can arrive late.
    while (Atomics.load(this.#submittedCount, 0) === 0) Atomics.wait(this.#submittedCount, 0, 0)
    const count = Atomics.exchange(this.#submittedCount, 0, 0)
    const table = this.#table
    let errors: WriteErrors | null = null
    for (let index = 0, start = 0; index < count; index++) {
      const row = FIELD_COUNT * index
      const byteLength = table[row + 2]!
      try {
        table[row + 2] = writeSync(table[row]!, this.#data, start, byteLength, table[row + 1])
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException
        errors ??= {}
        errors[index] = { code, message }
      }
      start += byteLength
    }
    return errors
  }

  /** Returns the result of a successful write, which may be short. */
  writtenBytes(index: number): number {
    return this.#table[FIELD_COUNT * index + 2]!
  }
}
