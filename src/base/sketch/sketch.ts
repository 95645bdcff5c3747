/**
 * A compact, approximate summary of a stream of keys. It is deterministic: its state depends only on what was
 * added.
 */
export interface Sketch<Key extends number | string> {
  /** The approximate memory usage, in bytes. */
  readonly byteLength: number
  /**
   * Returns the maximum number of bytes by which `add` would grow the sketch, or null if `add` would change
   * nothing.
   */
  growthBytes(key: Key, count: number): number | null
  /** Adds a key `count` times. Sketches that count distinct keys ignore `count`. */
  add(key: Key, count: number): void
  /** Serializes the sketch for the static `decode` method of its class. */
  encode(): Buffer
}
