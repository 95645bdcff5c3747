/** Returns the value of `key`. If there is none, stores and returns the result of `create`. */
export function getOrCreate<Key, Value>(
  map: { get(key: Key): Value | undefined; set(key: Key, value: Value): unknown },
  key: Key,
  create: () => NoInfer<Value>,
): Value {
  const existing = map.get(key)
  if (existing !== undefined) return existing
  const created = create()
  map.set(key, created)
  return created
}

/** True if both maps have the same entries in any order. */
export function isSameMap<Key, Value>(a: ReadonlyMap<Key, Value>, b: ReadonlyMap<Key, Value>): boolean {
  return a === b || (a.size === b.size && [...a].every(([key, value]) => b.get(key) === value))
}

/** True when both lists have the same elements in the same order. */
export function isSameList<Element>(a: readonly Element[], b: readonly Element[]): boolean {
  return a === b || (a.length === b.length && a.every((element, position) => element === b[position]))
}

/** True if two lists without duplicates have the same elements in any order. */
export function isSameSet<Element>(a: readonly Element[], b: readonly Element[]): boolean {
  return a.length === b.length && a.every((element) => b.includes(element))
}

/** Groups items by key, in order of first appearance. Node.js 20 has no `Map.groupBy`. */
export function groupBy<Item, Key>(items: Iterable<Item>, keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>()
  for (const item of items) getOrCreate(groups, keyOf(item), () => []).push(item)
  return groups
}

/** Returns the keys that occur more than once. */
export function findDuplicates<Key>(keys: Iterable<Key>): Set<Key> {
  const seen = new Set<Key>()
  const duplicates = new Set<Key>()
  for (const key of keys) {
    if (seen.has(key)) duplicates.add(key)
    seen.add(key)
  }
  return duplicates
}

/**
 * Yields the items in arrays of `size`; the last may be shorter. Never reads ahead of the array it yields.
 */
export function* chunksOf<Item>(items: Iterable<Item>, size: number): Generator<Item[], void, undefined> {
  const chunk: Item[] = []
  for (const item of items) if (chunk.push(item) === size) yield chunk.splice(0)
  if (chunk.length > 0) yield chunk
}

/** Returns the sum of `amountOf` over the items. */
export function sumBy<Item>(items: readonly Item[], amountOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + amountOf(item), 0)
}

/** Counts how often each value occurs, in order of first appearance. */
export function countBy<Value>(values: Iterable<Value>): Map<Value, number> {
  const counts = new Map<Value, number>()
  for (const value of values) addTo(counts, value, 1)
  return counts
}

/**
 * Binary search: returns the index of the first item for which `isBefore` is false, or the array's length.
 * All items for which `isBefore` is true must come first.
 */
export function partitionPoint<Item>(items: ArrayLike<Item>, isBefore: (item: Item) => boolean): number {
  return firstIndexNotBefore(items.length, (index) => isBefore(items[index]!))
}

/** Returns the first index below `length` for which `isBefore` is false, by binary search. */
export function firstIndexNotBefore(length: number, isBefore: (index: number) => boolean): number {
  let low = 0
  for (let high = length; low < high; ) {
    const middle = (low + high) >> 1
    if (isBefore(middle)) low = middle + 1
    else high = middle
  }
  return low
}

/** Adds `change` to the count of `key`, and removes a count that reaches zero. */
export function addTo<Key>(counts: Map<Key, number>, key: Key, change: number): void {
  const count = (counts.get(key) ?? 0) + change
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}

/** Makes `key` the newest entry of a map, and evicts the oldest entry if there are more than `sizeMax`. */
export function setNewest<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, sizeMax: number): void {
  map.delete(key)
  map.set(key, value)
  if (map.size > sizeMax) map.delete(map.keys().next().value!)
}

/** Whether two values have the same JSON text. The order of their fields counts. */
export function isSameJson(a: unknown, b: unknown): boolean {
  return a === b || JSON.stringify(a) === JSON.stringify(b)
}
