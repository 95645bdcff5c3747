import type { FetchedRecord } from './fetched-records.ts'
import type { Outcome } from './transactional-producer.ts'
import { Violation } from './violation.ts'

/** The key-value state that a consumer builds from the records of a compacted partition. */
export function tableOf(records: readonly FetchedRecord[]): ReadonlyMap<string, string> {
  const table = new Map<string, string>()
  for (const { key, value, isTombstone } of records) {
    if (isTombstone) table.delete(key ?? '')
    else table.set(key ?? '', value)
  }
  return table
}

/**
 * The values that each key of a compacted partition may have. Each key must have a single, sequential writer.
 */
export class KeyHistory {
  /**
   * The values that each key of the compacted topic may have; null means absent. A key has several after a
   * commit with an unknown outcome.
   */
  readonly #allowed = new Map<string, readonly (string | null)[]>()

  /** Records a write. A null value deletes the key. */
  wrote(key: string, value: string | null, outcome: Outcome): void {
    if (outcome === 'committed') this.#allowed.set(key, [value])
    if (outcome === 'unknown') this.#allowed.set(key, [...this.#allowedFor(key), value])
  }

  /** Checks the state that `source` serves after the last write. @throws Violation */
  check(source: string, table: ReadonlyMap<string, string>): void {
    for (const key of new Set([...this.#allowed.keys(), ...table.keys()])) {
      const allowed = this.#allowedFor(key)
      const found = table.get(key) ?? null
      if (allowed.includes(found)) continue
      const expected = allowed.map((value) => value ?? 'absent').join(' or ')
      throw new Violation(`${source}: key ${key} is ${found ?? 'absent'}, but must be ${expected}`)
    }
  }

  #allowedFor(key: string): readonly (string | null)[] {
    return this.#allowed.get(key) ?? [null]
  }
}
