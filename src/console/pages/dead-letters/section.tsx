import { MailWarning } from 'lucide'
import { useContext } from 'preact/hooks'
import type { DeadLetter } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { href, parameter, setParameters } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { UnusedFeatures } from '../../lib/usage.ts'
import { useFilledPage, useQuery } from '../../lib/use-query.ts'
import { CheckField } from '../../ui/fields.tsx'
import { Page, Properties, Stat, Stats } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice, QueryError } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Table } from '../../ui/table.tsx'
import { OFFSETS_NOTE, Time } from '../../ui/values.tsx'
import { recordId } from '../records/record-content.ts'
import { Preview, RecordDetails, RecordLink } from '../records/record-view.tsx'
import { SearchResults } from '../records/search-results.tsx'
import { reloadRecords } from '../records/use-record-search.ts'
import { useRowData } from '../records/use-row-data.ts'
import { FailedJobs } from './failed-jobs.tsx'
import { RedriveAction } from './redrive-action.tsx'

const SOURCES = {
  consumer: ['Group', 'groups'],
  webhook: ['Webhook', 'webhooks'],
  queue: ['Job queue', 'queues'],
  delayed: ['Delay topic', 'delayed'],
} as const
const REFRESH_MS = 15_000

export const DEAD_LETTERS_SECTION: Section = {
  path: 'dead-letters',
  label: 'Dead letters',
  icon: MailWarning,
  features: ['topics', 'jobs'],
  pagePermission: (topic) => ['read', 'topic', topic],
  View: ({ segments: [topic] }) => (topic ? <DeadLetterPage topic={topic} /> : <DeadLetterTopics />),
  async search(search, signal) {
    const { data } = await api.GET('/v1/dead-letters', { params: { query: { search, limit: 5 } }, signal })
    return data.topics.map(({ name }) => name)
  },
}

function loadSummary(topic: string, signal: AbortSignal) {
  return api.GET('/v1/dead-letters/{topic}', { params: { path: { topic } }, signal })
}

function formatLetters(count: number, isOffsetCount = false): string {
  return isOffsetCount ? formatCount(count, 'offset') : formatNumber(count)
}

function DeadLetterTopics() {
  const { filter: search, ...page } = listParameters()
  const inspect = parameter('inspect') !== ''
  const query = useFilledPage(
    { search, inspect, ...page },
    'topics',
    (query, signal) => api.GET('/v1/dead-letters', { params: { query }, signal }),
    { refreshMs: inspect ? null : REFRESH_MS },
  )
  const summaries = useRowData(
    query.data?.topics.map(({ name }) => name),
    loadSummary,
    REFRESH_MS,
  )
  const unused = useContext(UnusedFeatures)
  return (
    <Page
      title="Dead letters"
      description="Failed jobs, and records that a consumer, webhook or delay topic could not process."
    >
      <div class="row">
        <Filter label="Filter by name" />
        <CheckField
          label="Include topics with other names"
          value={inspect}
          onChange={(isOn) => setParameters({ inspect: isOn ? 1 : '', cursor: '' })}
        />
      </div>
      {unused?.includes('jobs') === false && <FailedJobs search={search} />}
      <QueryError of={summaries} />
      <PagedTable
        label="Dead-letter topics"
        query={query}
        rows={({ topics }) => topics.map(({ name }) => ({ name, ...summaries.data.get(name) }))}
        rowKey={({ name }) => name}
        empty={
          <EmptyList title="No dead-letter topics">
            <p>
              A record that fails after all retries goes to a dead-letter topic. Topics whose names start with
              "dlq." or end in .dlq or .dlt appear here.
            </p>
          </EmptyList>
        }
        columns={[
          { header: 'Topic', cell: ({ name }) => <a href={href(['dead-letters', name])}>{name}</a> },
          {
            header: 'Pending',
            kind: 'number',
            cell: ({ pending, unavailable_count: isPartial, counts_offsets }) =>
              pending || isPartial ? (
                <Badge tone="warning">
                  {isPartial && '≥ '}
                  {formatLetters(pending!, counts_offsets)}
                </Badge>
              ) : (
                pending
              ),
          },
          {
            header: 'Records',
            kind: 'number',
            cell: ({ records, counts_offsets }) => records && formatLetters(records, counts_offsets),
          },
          {
            header: 'Latest failure',
            cell: ({ newest_timestamp: time }) => time && <Time value={time} isRelative />,
          },
          { header: 'Most common recent reason', kind: 'fill', cell: ({ reasons }) => reasons?.[0]?.reason },
        ]}
      />
    </Page>
  )
}

function DeadLetterPage({ topic }: { readonly topic: string }) {
  const summary = useQuery([topic], (signal) => loadSummary(topic, signal), { refreshMs: REFRESH_MS })
  const reason = parameter('filter')
  const pending = parameter('pending') !== ''
  return (
    <Page
      title={topic}
      parents={[['Dead letters', href(['dead-letters'])]]}
      actions={
        <>
          <a class="button" href={href(['topics', topic])}>
            Open topic
          </a>
          <RedriveAction topic={topic} label="Redrive all" reason={reason} />
        </>
      }
    >
      <Loaded query={summary}>
        {({ records, pending: count, counts_offsets, newest_timestamp: time, reasons: [common] }) => (
          <>
            {count > 0 && common && (
              <Notice tone="warning" title="Most common recent reason">
                {common.reason}
              </Notice>
            )}
            <Stats>
              <Stat
                label="Pending"
                value={formatLetters(count, counts_offsets)}
                note={counts_offsets && OFFSETS_NOTE}
              />
              <Stat label="Redriven" value={formatLetters(records - count, counts_offsets)} />
              <Stat label="Latest failure" value={time && <Time value={time} isRelative />} />
            </Stats>
            <div class="row">
              <Filter label="Filter by reason" />
              <CheckField
                label="Pending only"
                value={pending}
                onChange={(isOn) => setParameters({ pending: isOn ? 1 : '', cursor: '' })}
              />
              <button type="button" onClick={reloadRecords}>
                Refresh
              </button>
            </div>
            <SearchResults
              key={`${pending} ${reason}`}
              query={{}}
              load={(query, signal) =>
                api.GET('/v1/dead-letters/{topic}/records', {
                  params: { path: { topic }, query: { ...query, reason, pending } },
                  signal,
                })
              }
              empty={<Empty title="No dead letters in this topic" />}
            >
              {(letters) => <DeadLetterTable topic={topic} letters={letters} />}
            </SearchResults>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function DeadLetterTable({
  topic,
  letters,
}: {
  readonly topic: string
  readonly letters: readonly DeadLetter[]
}) {
  return (
    <Table
      label="Dead letters"
      rows={letters}
      rowKey={recordId}
      details={(letter) => <DeadLetterDetails letter={letter} />}
      bulkActions={(rows) => <RedriveAction topic={topic} label="Redrive selected" letters={rows} />}
      columns={[
        { header: 'Record', cell: RecordLink },
        { header: 'Failed', cell: ({ timestamp }) => <Time value={timestamp} isRelative /> },
        { header: 'Source', cell: sourceLink },
        { header: 'Reason', cell: ({ reason }) => reason && <span title={reason}>{reason}</span> },
        {
          header: 'Value',
          kind: 'fill',
          cell: (letter) =>
            letter.original_error ? (
              <span class="muted">Unavailable: {letter.original_error}</span>
            ) : (
              <Preview content={(letter.original ?? letter).value} />
            ),
        },
      ]}
      rowActions={(letter) =>
        letter.redriven ? (
          <span class="muted">Redriven</span>
        ) : (
          <RedriveAction topic={topic} label="Redrive" letters={[letter]} />
        )
      }
    />
  )
}

function sourceLink({ source }: DeadLetter) {
  if (source === undefined) return null
  const [label, path] = SOURCES[source.kind]
  return (
    <a href={href([path, source.name])}>
      {label} {source.name}
    </a>
  )
}

function DeadLetterDetails({ letter }: { readonly letter: DeadLetter }) {
  const { origin } = letter
  const deliveries = letter.headers.find(({ key }) => key === '__dlq.errors.delivery.count')?.value
  return (
    <>
      <Properties
        of={{
          Reason: letter.reason,
          'Error class': letter.error,
          'Original record': origin && (
            <div class="row">
              <a href={href(['topics', origin.topic])}>{origin.topic}</a>
              <RecordLink {...origin} />
            </div>
          ),
          Content: letter.original
            ? `Read from the original record in ${letter.original.topic}`
            : letter.original_error,
          Deliveries: typeof deliveries === 'string' && deliveries,
          'Redrives to': letter.redrive_topic,
          'Earlier redrives': letter.redrives || null,
        }}
      />
      <RecordDetails record={letter.original ?? letter} />
    </>
  )
}
