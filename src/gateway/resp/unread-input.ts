import type { ByteAccount } from '../../base/byte-account.ts'

const CAPACITY_MIN = 256

/** The bytes of one client that could not be dealt with when they came: the beginning of a command, or commands that wait for their turn. */
export class UnreadInput {
  readonly #account: Pick<ByteAccount, 'fits' | 'add'>
  #bytes: Buffer | null = null
  #length = 0

  constructor(account: Pick<ByteAccount, 'fits' | 'add'>) {
    this.#account = account
  }

  get length(): number {
    return this.#length
  }

  /** To be read up to `length`. */
  get bytes(): Buffer {
    return this.#bytes!
  }

  /** Copies what lies between these positions behind the rest. False: there is no memory for it. */
  append(source: Buffer, start: number, end: number): boolean {
    const length = this.#length + end - start
    const capacity = this.#bytes?.length ?? 0
    if (length > capacity) {
      const wanted = Math.max(CAPACITY_MIN, length, 2 * capacity)
      if (!this.#account.fits(wanted - capacity)) return false
      this.#account.add(wanted - capacity)
      const larger = Buffer.allocUnsafeSlow(wanted)
      this.#bytes?.copy(larger, 0, 0, this.#length)
      this.#bytes = larger
    }
    source.copy(this.#bytes!, this.#length, start, end)
    this.#length = length
    return true
  }

  /** Forgets the first bytes, and gives back the memory where they were all. */
  drop(count: number): void {
    if (count === 0) return
    this.#length -= count
    if (this.#length === 0) {
      this.#account.add(-this.#bytes!.length)
      this.#bytes = null
    } else this.#bytes!.copyWithin(0, count, count + this.#length)
  }
}
