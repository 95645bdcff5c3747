import type { TopicSummary } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { formatArchivedBytes, formatBytes, formatCount, formatNumber, ifKnown } from '../../lib/format.ts'
import { href, parameter, setParameters } from '../../lib/router.ts'
import { useDetailedList } from '../../lib/use-detailed-list.ts'
import { CheckField } from '../../ui/fields.tsx'
import { Page } from '../../ui/layout.tsx'
import { Badge } from '../../ui/status.tsx'
import { type Column, EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { CreateTopic, DeleteTopics } from './topic-actions.tsx'

const COLUMNS: readonly Column<TopicSummary>[] = [
  {
    header: 'Name',
    kind: 'fill',
    cell: (topic) => (
      <>
        <a href={href(['topics', topic.name])}>{topic.name}</a> <TopicBadges topic={topic} />
      </>
    ),
  },
  { header: 'Partitions', kind: 'number', cell: (topic) => formatNumber(topic.partition_count) },
  { header: 'Replicas', kind: 'number', cell: (topic) => topic.replication_factor },
  { header: 'Offsets', kind: 'number', cell: (topic) => ifKnown(topic.record_count, formatNumber) },
  { header: 'Size', kind: 'number', cell: (topic) => ifKnown(topic.size_bytes, formatBytes) },
  { header: 'Archived', kind: 'number', cell: (topic) => formatArchivedBytes(topic.archived_bytes) },
  {
    header: 'Consumers',
    kind: 'number',
    cell: ({ name, group_count }) =>
      group_count ? (
        <a href={href(['topics', name], { tab: 'consumer-groups' })}>{formatCount(group_count, 'group')}</a>
      ) : null,
  },
  { header: 'Largest lag', kind: 'number', cell: (topic) => ifKnown(topic.largest_lag, formatNumber) },
]

/** The page that lists all topics. */
export function TopicList() {
  const { filter: search, ...page } = listParameters()
  const internal = parameter('internal') === 'true'
  const query = useDetailedList([search, internal, page], (details, signal) =>
    api.GET('/v1/topics', { params: { query: { search, internal, details, ...page } }, signal }),
  )
  return (
    <Page
      title="Topics"
      description="The logs that producers write to and consumers read from."
      actions={<CreateTopic />}
    >
      <div class="row">
        <Filter label="Filter by name" />
        <CheckField
          label="Show internal topics"
          value={internal}
          onChange={(isOn) => setParameters({ internal: isOn ? 'true' : '', cursor: '' })}
        />
        {query.data && <span class="muted small row-end">{formatCount(query.data.total, 'topic')}</span>}
      </div>
      <PagedTable
        label="Topics"
        query={query}
        rows={({ topics }) => topics}
        rowKey={({ name }) => name}
        columns={withArchivedIfTiered(COLUMNS, query.data?.topics ?? [])}
        bulkActions={(rows) =>
          rows.some((row) => row.internal) ? (
            'The console does not delete internal topics.'
          ) : (
            <DeleteTopics names={rows.map(({ name }) => name)} />
          )
        }
        empty={
          <EmptyList title="No topics yet">
            <p>Create a topic, then write a record from its page or with any Kafka client.</p>
          </EmptyList>
        }
      />
    </Page>
  )
}

/** Omits the column of archived sizes if no row belongs to a tiered topic. */
export function withArchivedIfTiered<Row extends { readonly archived_bytes?: number | null }>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
): readonly Column<Row>[] {
  const isTiered = rows.some((row) => row.archived_bytes !== undefined)
  return columns.filter(({ header }) => isTiered || header !== 'Archived')
}

/** Marks a topic that is internal or has unhealthy partitions. */
export function TopicBadges({ topic }: { readonly topic: TopicSummary }) {
  const { internal, offline_count = 0, under_replicated_count = 0 } = topic
  return (
    <>
      {internal && <Badge>internal</Badge>}{' '}
      {offline_count > 0 && <Badge tone="bad">{offline_count} offline</Badge>}{' '}
      {under_replicated_count > 0 && <Badge tone="warning">{under_replicated_count} under-replicated</Badge>}
    </>
  )
}
