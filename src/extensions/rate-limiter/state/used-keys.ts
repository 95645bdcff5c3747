import type { StoredRow } from '../../../base/rate/keyed-limit.ts'
import type { LeaderLimit } from './leader-limit.ts'

/** Well below the maximum size of the record batch that one command may write. */
const BYTES_MAX = 1024 * 1024

/**
 * Collects the rate limit keys that one request used, so that their usage can be persisted together with the
 * reply.
 */
export class UsedKeys {
  readonly #keys = new Map<LeaderLimit, Set<string>>()

  add(limit: LeaderLimit, key: string): void {
    const keys = this.#keys.get(limit) ?? new Set()
    this.#keys.set(limit, keys.add(key))
  }

  /**
   * Yields the current usage of the collected keys, for the limits that still exist. Usage beyond `BYTES_MAX`
   * is left to the regular flush, within a second.
   */
  *rows(
    limits: { get(name: string): LeaderLimit | undefined },
    nowMs: number,
    rowBytes: (row: StoredRow) => number,
  ): Generator<{ readonly name: string; readonly rows: StoredRow[] }> {
    let remainingBytes = BYTES_MAX
    for (const [limit, keys] of this.#keys) {
      const { rule, usage } = limit
      // The limit was deleted or recreated.
      if (limits.get(rule.name) !== limit) continue
      const rows: StoredRow[] = []
      for (const key of keys) {
        if (remainingBytes <= 0) break
        for (const row of usage.rowsOf(key, nowMs)) {
          rows.push(row)
          remainingBytes -= rowBytes(row)
        }
      }
      if (rows.length > 0) yield { name: rule.name, rows }
    }
  }
}
