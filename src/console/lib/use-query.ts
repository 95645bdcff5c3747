import { signal } from '@preact/signals'
import { useEffect, useState } from 'preact/hooks'
import type { Paths } from '../../../sdk/javascript/src/generated/paths.ts'
import type { PathWith, RequestInput } from '../../../sdk/javascript/src/http-client.ts'
import { api, isTemporary } from './api.ts'

const REFRESH_MS = 3_000
const TIMEOUT_MS = 20_000
const revision = signal(0)

/** The state of a request. After a temporary failure, `data` still holds the previous result. */
export interface Query<Data> {
  readonly data?: Data | undefined
  readonly error?: unknown
}

interface QueryOptions {
  /** The pause between requests, or null to repeat only after a temporary failure. Default: 3 s. */
  readonly refreshMs?: number | null
  /** The delay before the first request, for a key that changes while the user types. Default: 0. */
  readonly debounceMs?: number
}

/** Reloads every query on the page. */
export function refreshQueries(): void {
  revision.value++
}

/**
 * Loads data, and polls for changes while the tab is visible. Polling stops after a client error such as 403.
 * @param key the JSON values that `load` depends on, or null to load nothing
 * @param load If its result `isPartial`, it is called again at once with that data. Such a long load is not polled.
 */
export function useQuery<Data>(
  key: readonly unknown[] | null,
  load: (
    signal: AbortSignal,
    partial?: NoInfer<Data>,
  ) => Promise<{ readonly data: Data; readonly isPartial?: boolean }>,
  { refreshMs = REFRESH_MS, debounceMs = 0 }: QueryOptions = {},
): Query<Data> {
  const id = JSON.stringify(key)
  const [state, setState] = useState<Query<Data> & { readonly id?: string }>({})
  useEffect(() => {
    if (key === null) return
    const controller = new AbortController()
    const { signal } = controller
    let timer = setTimeout(poll, debounceMs)
    let partial: Data | undefined
    // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
    async function poll(): Promise<void> {
      if (document.hidden) return document.addEventListener('visibilitychange', poll, { once: true, signal })
      const timeout = AbortSignal.timeout(TIMEOUT_MS)
      try {
        const { data, isPartial } = await load(AbortSignal.any([signal, timeout]), partial)
        if (signal.aborted) return
        setState({ id, data })
        if (isPartial) {
          partial = data
          timer = setTimeout(poll, 0)
        } else if (refreshMs !== null && partial === undefined) timer = setTimeout(poll, refreshMs)
      } catch (cause) {
        if (signal.aborted) return
        const error = timeout.aborted ? new Error('The server did not respond in time.') : cause
        setState((last) => ({
          id,
          error,
          data: isTemporary(error) && last.id === id ? last.data : undefined,
        }))
        if (isTemporary(error)) timer = setTimeout(poll, REFRESH_MS)
      }
    }
    return () => {
      controller.abort()
      clearTimeout(timer)
    }
  }, [id, revision.value, refreshMs])
  return state.id === id ? state : {}
}

/**
 * Loads one page of a list whose requests each search only a part of it. Follows the cursor until the page has
 * `limit` rows in `field` or the list ends. Until then, the data has the rows so far and `isSearching` is true.
 */
export function useFilledPage<
  Field extends string,
  Page extends { readonly next: string | null } & Readonly<Record<Field, readonly unknown[]>>,
  Search extends { readonly cursor?: string; readonly limit: number },
>(
  search: Search | null,
  field: Field,
  load: (search: Search, signal: AbortSignal) => Promise<{ readonly data: Page }>,
  options?: QueryOptions,
): Query<Page & { readonly isSearching: boolean }> {
  async function loadMore(signal: AbortSignal, partial?: Page) {
    const { limit } = search!
    const earlier = partial?.[field] ?? []
    const rest = partial && { cursor: partial.next!, limit: limit - earlier.length }
    const { data } = await load({ ...search!, ...rest }, signal)
    const rows = [...earlier, ...data[field]]
    const isSearching = data.next !== null && rows.length < limit
    return { data: { ...data, [field]: rows, isSearching }, isPartial: isSearching }
  }
  return useQuery<Page & { readonly isSearching: boolean }>(search && [search], loadMore, options)
}

type ResponseOf<Path extends PathWith<'get'>> = Paths[Path]['get'] extends {
  responses: { 200: { content: { 'application/json': infer Json } } }
}
  ? Json
  : never

/**
 * A `useQuery` for one GET request, which loads again when its parameters change.
 * @param params the path and query parameters, or null to load nothing
 */
export function useGet<Path extends PathWith<'get'>>(
  path: Path,
  params: RequestInput<Paths[Path]['get']['parameters']> | null,
  options?: QueryOptions,
): Query<ResponseOf<Path>> {
  // The compiler cannot resolve the client's types for a generic path.
  const get = api.GET as (path: Path, init: object) => Promise<{ readonly data: ResponseOf<Path> }>
  return useQuery(params && [path, params], (signal) => get(path, { params, signal }), options)
}

/**
 * Returns autocomplete suggestions from `find` while the user types `text`. `kind` identifies the type of
 * name; if it is null, no request is sent.
 */
export function useSuggestions(
  kind: string | null,
  text: string,
  find: (text: string, signal: AbortSignal) => Promise<string[]>,
): string[] | undefined {
  const load = async (signal: AbortSignal) => ({ data: await find(text, signal) })
  return useQuery(kind === null ? null : [kind, text], load, { refreshMs: null, debounceMs: 150 }).data
}
