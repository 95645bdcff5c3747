/** Computes Java's `String.hashCode`: a signed 32-bit hash over UTF-16 code units, continued from `prefixHash`. */
export function javaStringHash(text: string, prefixHash = 0): number {
  let hash = prefixHash
  for (let index = 0; index < text.length; index++) hash = (Math.imul(31, hash) + text.charCodeAt(index)) | 0
  return hash
}

/**
 * Returns the partition of an internal topic that owns a key, such as a group ID or transactional ID. Uses
 * the same hash as Kafka.
 */
export function partitionOfKey(key: string, partitionCount: number, prefixHash = 0): number {
  const hash = javaStringHash(key, prefixHash)
  return (hash === -(2 ** 31) ? 0 : Math.abs(hash)) % partitionCount
}

/** Selects a state machine: either a routing key, which `partitionOfKey` hashes, or a partition number. */
export type Route = string | number

/** Returns the partition that a route selects. */
export function partitionOfRoute(route: Route, partitionCount: number): number {
  return typeof route === 'number' ? route : partitionOfKey(route, partitionCount)
}
