import { type Cipher, createCipheriv } from 'node:crypto'

const BLOCK = Buffer.alloc(64 * 1024)

/** A seeded random generator. It uses AES-CTR, so its quality holds over billions of bits. */
export class RandomBits {
  readonly #cipher: Cipher
  #words = new Int32Array(0)
  #next = 0

  constructor(seed: number) {
    const key = Buffer.alloc(16)
    key.writeInt32LE(seed)
    this.#cipher = createCipheriv('aes-128-ctr', key, Buffer.alloc(16))
  }

  /** Returns an unsigned 32-bit integer. */
  word(): number {
    if (this.#next === this.#words.length) {
      const { buffer, byteOffset, length } = this.#cipher.update(BLOCK)
      this.#words = new Int32Array(buffer, byteOffset, length / 4)
      this.#next = 0
    }
    return this.#words[this.#next++]! >>> 0
  }

  /** Returns a uniform integer in [0, end). */
  below(end: number): number {
    const usable = 2 ** 32 - (2 ** 32 % end)
    for (;;) {
      const word = this.word()
      if (word < usable) return word % end
    }
  }

  /** Returns the number of heads in `tosses` fair coin tosses. */
  heads(tosses: number): number {
    let heads = 0
    let left = tosses
    for (; left >= 32; left -= 32) heads += popCount(this.word())
    return left === 0 ? heads : heads + popCount(this.word() >>> (32 - left))
  }
}

function popCount(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555)
  const fours = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333)
  return Math.imul((fours + (fours >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24
}
