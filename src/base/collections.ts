/** Returns the value of `key`. If there is none, stores and returns the result of `create`. */
export function getOrCreate<Key, Value>(map: Map<Key, Value>, key: Key, create: () => NoInfer<Value>): Value {
  const existing = map.get(key)
  if (existing !== undefined) return existing
  const created = create()
  map.set(key, created)
  return created
}

/** Yields consecutive slices of `items` that have at most `lengthMax` elements each. */
export function* chunksOf<Item>(items: readonly Item[], lengthMax: number): Generator<Item[]> {
  for (let from = 0; from < items.length; from += lengthMax) yield items.slice(from, from + lengthMax)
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
