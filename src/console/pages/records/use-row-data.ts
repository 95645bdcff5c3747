import { useState } from 'preact/hooks'
import { useQuery } from '../../lib/use-query.ts'

const CONCURRENCY = 3

/**
 * Loads a costly value for each row of a table, a few at a time. A row has no entry while it is loading or
 * if its request failed. If `refreshMs` is null, each row is loaded once.
 */
export function useRowData<Data>(
  keys: readonly string[] = [],
  load: (key: string, signal: AbortSignal) => Promise<{ readonly data: Data }>,
  refreshMs: number | null,
): { readonly data: ReadonlyMap<string, Data>; readonly error: unknown } {
  const [loaded, setLoaded] = useState(new Map<string, Data>())
  async function loadAll(signal: AbortSignal) {
    const queue = keys.filter((key) => refreshMs !== null || !loaded.has(key)).values()
    const errors: unknown[] = []
    async function work(): Promise<void> {
      for (const key of queue) {
        const response = await load(key, signal).catch((error) => void errors.push(error))
        if (signal.aborted) return
        if (response !== undefined)
          setLoaded((last) =>
            new Map([...last].filter(([each]) => keys.includes(each))).set(key, response.data),
          )
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }, work))
    if (errors.length > 0) throw errors[0]
    return { data: null }
  }
  return { data: loaded, error: useQuery(keys, loadAll, { refreshMs }).error }
}
