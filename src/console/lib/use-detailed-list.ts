import { type Query, useQuery } from './use-query.ts'

const REFRESH_MS_MIN = 3_000

/**
 * Loads a list twice: first the names, which arrive quickly, and then with the costly columns. Polls only the
 * second request, and less often for a long list.
 */
export function useDetailedList<Data extends { readonly total: number }>(
  key: readonly unknown[],
  load: (details: boolean, signal: AbortSignal) => Promise<{ readonly data: Data }>,
): Query<Data> {
  const names = useQuery(key, (signal) => load(false, signal), { refreshMs: null, debounceMs: 50 })
  const detailed = useQuery(names.data ? key : null, (signal) => load(true, signal), {
    refreshMs: Math.max(REFRESH_MS_MIN, names.data?.total ?? 0),
  })
  return { data: detailed.data ?? names.data, error: names.error ?? detailed.error }
}
