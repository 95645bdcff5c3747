/** It affects only the layout of hash tables, so simulations stay deterministic. */
const SEED = Math.floor(Math.random() * 2 ** 30)

/**
 * Returns the key under which to store an integer that a client chooses in a Map or Set. V8 hashes numbers without a
 * seed, so a client could otherwise choose thousands that collide. Keys are distinct for values from -2^52 to 2^53.
 */
export function seededKey(value: number): number {
  return value - SEED
}
