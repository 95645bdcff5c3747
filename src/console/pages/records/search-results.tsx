import type { ComponentChildren } from 'preact'
import { formatBytes, formatCount, formatNumber } from '../../lib/format.ts'
import { parameter, setParameters } from '../../lib/router.ts'
import { Badge, Bar, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { recordId } from './record-content.ts'
import {
  LIVE_RECORDS_MAX,
  type LoadPage,
  reloadRecords,
  type SearchQuery,
  useRecordSearch,
} from './use-record-search.ts'

interface ResultsProps<Row> {
  /** The search. Its direction is the order of the rows. */
  readonly query: SearchQuery
  readonly load: LoadPage<Row>
  readonly isLive?: boolean
  /** Shown if the topic has no records. */
  readonly empty: ComponentChildren
  readonly children: (rows: readonly Row[]) => ComponentChildren
}

/**
 * Runs a record search, and shows its progress, its records and buttons for the adjacent pages. The query
 * parameters `cursor` and `back` select the page.
 */
export function SearchResults<Row>({ query, load, isLive = false, empty, children }: ResultsProps<Row>) {
  const cursor = parameter('cursor')
  const isBack = cursor !== '' && parameter('back') !== ''
  const isOldestFirst = query.direction === 'forward'
  const direction = isOldestFirst === isBack ? 'backward' : 'forward'
  const search = useRecordSearch({ ...query, direction, cursor }, load, isLive)
  return (
    <Loaded query={{ data: search.page, error: search.error }}>
      {({ records, total, skipped: [skipped], unavailable_partitions: unavailable, ...page }) => {
        const edges = [page.preceding > 0 && page.previous, page.remaining > 0 && page.next]
        const isTopicEmpty = total === 0 && query.timestamp === undefined
        const labels = isOldestFirst ? ['Older', 'Newer'] : ['Newer', 'Older']
        return (
          <>
            {unavailable.length > 0 && (
              <Notice
                tone="warning"
                actions={
                  <button type="button" onClick={reloadRecords}>
                    Retry
                  </button>
                }
              >
                Records are missing, because these partitions have no leader: {unavailable.join(', ')}.
              </Notice>
            )}
            {skipped && (
              <Notice tone="warning" title="Some records were skipped">
                At {recordId(skipped)}, {skipped.reason}. Read them with <code>millrace consume</code>.
              </Notice>
            )}
            {isLive ? <LiveStatus {...search} /> : total > 0 && <SearchStatus {...search} />}
            {isTopicEmpty && unavailable.length === 0 && empty}
            {records.length > 0 && children(isBack ? records.toReversed() : records)}
            {records.length === 0 && !isTopicEmpty && search.isDone && (
              <Empty title="No records match">
                <p>Searches are case-sensitive. Check the filters and the start position.</p>
              </Empty>
            )}
            {!isLive && search.isDone && edges.some(Boolean) && (
              <nav class="row pager" aria-label="Pages">
                {(isBack ? edges.toReversed() : edges).map((edge, index) => (
                  <button
                    key={labels[index]}
                    type="button"
                    aria-disabled={!edge}
                    onClick={() =>
                      edge && setParameters({ cursor: edge, back: index === 0 ? 1 : '' }, 'push')
                    }
                  >
                    {labels[index]}
                  </button>
                ))}
              </nav>
            )}
          </>
        )
      }}
    </Loaded>
  )
}

type Search = ReturnType<typeof useRecordSearch<unknown>>

function SearchStatus({ page, isDone, isStopped, toggle }: Search) {
  const { records, total, preceding, remaining, scanned_bytes: bytes } = page!
  const searched = Math.max(0, total - preceding - remaining)
  const found = formatCount(records.length, 'record')
  const progress = `${found} found in ${formatNumber(searched)} of ${formatNumber(total)} offsets (${formatBytes(bytes)} read)`
  if (isDone) return searched > records.length ? <p class="muted small">{progress}</p> : null
  return (
    <Notice
      title={isStopped ? 'Search stopped' : 'Searching…'}
      actions={
        <button type="button" onClick={toggle}>
          {isStopped ? 'Continue' : 'Stop'}
        </button>
      }
    >
      {progress}
      <Bar label="Search progress" fraction={searched / (searched + remaining)} />
    </Notice>
  )
}

function LiveStatus({ isStopped, toggle }: Search) {
  return (
    <div class="row">
      <button type="button" onClick={toggle}>
        {isStopped ? 'Resume' : 'Pause'}
      </button>
      <Badge tone={isStopped ? 'neutral' : 'good'}>{isStopped ? 'Paused' : 'Live'}</Badge>
      <span class="muted small">New records appear at the top. The newest {LIVE_RECORDS_MAX} are kept.</span>
    </div>
  )
}
