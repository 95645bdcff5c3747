import type { TopicPartition } from '../../../../sdk/javascript/src/client.ts'
import { formatArchivedBytes, formatBytes, formatNumber, ifKnown } from '../../lib/format.ts'
import { href, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Badge, Loaded } from '../../ui/status.tsx'
import { type Column, Pager, Table } from '../../ui/table.tsx'
import { OFFSETS_NOTE } from '../../ui/values.tsx'
import { TopicAccess } from '../access/acls.tsx'
import { BrokerLink } from '../cluster/brokers.tsx'
import { ConfigEditor } from '../configs/config-editor.tsx'
import { GroupList } from '../groups/group-list.tsx'
import { RecordBrowser } from '../records/record-browser.tsx'
import { AddPartitions, DeleteRecords, DeleteTopics } from './topic-actions.tsx'
import { TopicBadges, withArchivedIfTiered } from './topic-list.tsx'

const PARTITION_COLUMNS: readonly Column<TopicPartition>[] = [
  { header: 'Partition', cell: ({ partition }) => partition },
  {
    header: 'Leader',
    cell: ({ leader }) =>
      leader === undefined ? <Badge tone="bad">no leader</Badge> : <BrokerLink id={leader} />,
  },
  {
    header: 'Replicas',
    kind: 'fill',
    cell: ({ replicas, in_sync }) => (
      <div class="row">
        {replicas.map((id) => (
          <Badge key={id} tone={in_sync.includes(id) ? 'neutral' : 'warning'}>
            {in_sync.includes(id) ? id : `${id} out of sync`}
          </Badge>
        ))}
      </div>
    ),
  },
  { header: 'Start offset', kind: 'number', cell: (row) => ifKnown(row.start_offset, formatNumber) },
  { header: 'End offset', kind: 'number', cell: (row) => ifKnown(row.end_offset, formatNumber) },
  { header: 'Offsets', kind: 'number', cell: (row) => ifKnown(row.record_count, formatNumber) },
  { header: 'Size', kind: 'number', cell: (row) => ifKnown(row.size_bytes, formatBytes) },
  { header: 'Archived', kind: 'number', cell: (row) => formatArchivedBytes(row.archived_bytes) },
]

/** The page of one topic. */
export function TopicPage({ topic }: { readonly topic: string }) {
  const isPartitionsTab = parameter('tab') === 'partitions'
  const cursor = isPartitionsTab ? parameter('cursor') : ''
  const query = useGet('/v1/topics/{topic}', { path: { topic }, query: { cursor } })
  const { data } = query
  return (
    <Page
      title={topic}
      parents={[['Topics', href(['topics'])]]}
      status={data && <TopicBadges topic={data} />}
      actions={
        data?.internal === false && (
          <>
            <AddPartitions topic={topic} count={data.partition_count} />
            <DeleteRecords topic={topic} count={data.partition_count} />
            <DeleteTopics names={[topic]} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {({ partitions, ...summary }) => (
          <>
            <Stats>
              <Stat label="Offsets" value={ifKnown(summary.record_count, formatNumber)} note={OFFSETS_NOTE} />
              <Stat label="Size" value={ifKnown(summary.size_bytes, formatBytes)} note="Of one replica" />
              {summary.archived_bytes !== undefined && (
                <Stat label="Archived" value={formatArchivedBytes(summary.archived_bytes)} />
              )}
              <Stat label="Partitions" value={formatNumber(summary.partition_count)} />
              <Stat label="Replication factor" value={summary.replication_factor} />
            </Stats>
            <Tabs
              tabs={{
                Records: <RecordBrowser topic={topic} />,
                Partitions: (
                  <Table
                    label="Partitions"
                    rows={partitions}
                    rowKey={({ partition }) => partition}
                    columns={withArchivedIfTiered(PARTITION_COLUMNS, partitions)}
                  />
                ),
                'Consumer groups': <GroupList topic={topic} />,
                Configuration: <ConfigEditor type="topic" name={topic} />,
                Access: <TopicAccess topic={topic} />,
              }}
            />
          </>
        )}
      </Loaded>
      {isPartitionsTab && <Pager next={data?.next} />}
    </Page>
  )
}
