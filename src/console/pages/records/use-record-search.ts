import { signal } from '@preact/signals'
import { useState } from 'preact/hooks'
import type { Paths, RecordSearchPage } from '../../../../sdk/javascript/src/client.ts'
import { useQuery } from '../../lib/use-query.ts'

export type SearchQuery = NonNullable<
  Paths['/v1/topics/{topic}/records/search']['get']['parameters']['query']
>
type SearchPage<Row> = Omit<RecordSearchPage, 'records'> & {
  readonly records: readonly Row[]
}

/** Requests one page of a record search. */
export type LoadPage<Row> = (
  query: SearchQuery,
  signal: AbortSignal,
) => Promise<{ readonly data: SearchPage<Row> }>

const PAGE_SIZE = 50
/** The number of records that a live tail keeps. */
export const LIVE_RECORDS_MAX = 200
const LIVE_POLL_MS = 1000
const revision = signal(0)

/** Restarts the record search on the page. Searches can be costly, so `refreshQueries` does not repeat them. */
export function reloadRecords(): void {
  revision.value++
}

/**
 * Follows the cursor of a search until one page of records is full or the topic ends, and merges the
 * responses. With `isLive`, instead keeps adding new records to the top.
 */
export function useRecordSearch<Row>(query: SearchQuery, load: LoadPage<Row>, isLive: boolean) {
  const id = JSON.stringify([query, isLive, revision.value])
  const [state, setState] = useState<{
    id: string
    step: number
    page?: SearchPage<Row>
    isStopped?: boolean
    isIdle?: boolean
  }>()
  const current = state?.id === id ? state : { id, step: 0 }
  const { page, step, isStopped = false, isIdle } = current
  // An empty topic is polled, so that its first record appears.
  const isEmpty = page?.total === 0
  const isDone = !isLive && page !== undefined && (page.remaining === 0 || page.records.length >= PAGE_SIZE)
  const { error } = useQuery(
    isStopped || (isDone && !isEmpty) ? null : [id, step],
    async (signal) => {
      const request = async (changes: SearchQuery) => (await load({ ...query, ...changes }, signal)).data
      const next = await (isLive ? tail : extend)(isEmpty ? undefined : page, request)
      const isIdle = isLive || next.total === 0 || next.next === page?.next
      if (!signal.aborted)
        setState((last) => ({ ...(last?.id === id && last), id, step: step + 1, page: next, isIdle }))
      return { data: null }
    },
    { refreshMs: null, debounceMs: isIdle ? LIVE_POLL_MS : 0 },
  )
  return { page, error, isDone, isStopped, toggle: () => setState({ ...current, isStopped: !isStopped }) }
}

type Request<Row> = (changes: SearchQuery) => Promise<SearchPage<Row>>

async function extend<Row>(
  last: SearchPage<Row> | undefined,
  request: Request<Row>,
): Promise<SearchPage<Row>> {
  if (last === undefined) return request({ limit: PAGE_SIZE })
  const page = await request({ cursor: last.next, limit: PAGE_SIZE - last.records.length })
  return {
    ...page,
    previous: last.previous,
    preceding: last.preceding,
    records: [...last.records, ...page.records],
    scanned_bytes: last.scanned_bytes + page.scanned_bytes,
    skipped: [...last.skipped, ...page.skipped].slice(0, PAGE_SIZE),
  }
}

/**
 * Polls a topic's live tail, and prepends the new records to the `last` page. If more have arrived than the
 * tail keeps, jumps to the newest.
 */
async function tail<Row>(last: SearchPage<Row> | undefined, request: Request<Row>): Promise<SearchPage<Row>> {
  if (last === undefined) return request({ limit: PAGE_SIZE })
  const page = await request({ direction: 'forward', cursor: last.previous, limit: LIVE_RECORDS_MAX })
  if (page.records.length >= PAGE_SIZE && page.remaining > 0) return request({ limit: LIVE_RECORDS_MAX })
  return {
    ...page,
    previous: page.next,
    records: [...page.records.toReversed(), ...last.records].slice(0, LIVE_RECORDS_MAX),
  }
}
