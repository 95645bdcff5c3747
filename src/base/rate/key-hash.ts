/** The secret key of `keyHash`. */
export interface HashSecret {
  readonly low: number
  readonly high: number
}

/** Derives a hash key from a secret random number in [0, 1). */
export function hashSecret(random: number): HashSecret {
  const scaled = random * 2 ** 32
  return { low: scaled | 0, high: ((scaled % 1) * 2 ** 21) | 0 }
}

/**
 * Returns a keyed 32-bit hash, for which an attacker cannot find collisions without the secret. Uses
 * HalfSipHash-1-3 (Aumasson and Bernstein, 2012) over UTF-16 code units, two per word. `start` and `length`
 * select a part of the text.
 */
export function keyHash(text: string, { low, high }: HashSecret, start = 0, length = text.length): number {
  let a = low
  let b = high
  let c = low ^ 0x6c796765
  let d = high ^ 0x74656462
  const wordCount = (length >> 1) + 1
  for (let index = 0; index < wordCount + 3; index++) {
    const position = start + index * 2
    const isText = index < wordCount
    let word = 0
    if (index === wordCount - 1) word = (length << 16) | (length % 2 === 1 ? text.charCodeAt(position) : 0)
    else if (isText) word = text.charCodeAt(position) | (text.charCodeAt(position + 1) << 16)
    else if (index === wordCount) c ^= 0xff
    d ^= word
    a = (a + b) | 0
    b = ((b << 5) | (b >>> 27)) ^ a
    a = (a << 16) | (a >>> 16)
    c = (c + d) | 0
    d = ((d << 8) | (d >>> 24)) ^ c
    a = (a + d) | 0
    d = ((d << 7) | (d >>> 25)) ^ a
    c = (c + b) | 0
    b = ((b << 13) | (b >>> 19)) ^ c
    c = (c << 16) | (c >>> 16)
    a ^= word
  }
  return b ^ d
}
