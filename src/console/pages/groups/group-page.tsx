import type { Group } from '../../../../sdk/javascript/src/client.ts'
import { formatCompact, formatCount, formatDuration, formatNumber, ifKnown } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Chart, useHistory } from '../../ui/chart.tsx'
import { Card, Page, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { OFFSETS_NOTE } from '../../ui/values.tsx'
import { ConfigEditor } from '../configs/config-editor.tsx'
import { DeadLetterSetup } from './dead-letter-setup.tsx'
import { DeleteGroups, DeleteOffsets } from './group-actions.tsx'
import { formatLag, GroupState, LAG_COLUMNS } from './group-list.tsx'
import { Members, Topology } from './group-members.tsx'
import { GROUP_TYPES, groupName, offsetHeader, partitionName } from './labels.ts'
import { LagDiagnosis, nextRecordUrl, trendOf } from './lag-diagnosis.tsx'
import { ResetOffsets } from './reset-offsets.tsx'

const RELEVANT_CONFIGS = {
  classic: /^consumer\./,
  consumer: /^consumer\./,
  share: /^(share|errors)\./,
  streams: /^streams\./,
}

const formatRate = (rate: number) => `${formatCompact(Number(rate.toFixed(2)))}/s`

/** The page of one consumer group. */
export function GroupPage({ groupKey }: { readonly groupKey: string }) {
  const query = useGet('/v1/groups/{group}', { path: { group: groupKey } })
  const { data } = query
  const history = useHistory(data)
  const trend = trendOf(history)
  return (
    <Page
      title={data ? groupName(data) : groupKey}
      parents={[['Consumer groups', href(['groups'])]]}
      status={
        data && (
          <>
            <Badge>{GROUP_TYPES[data.type]} group</Badge>
            <GroupState group={data} />
          </>
        )
      }
      actions={
        data && (
          <>
            {data.type === 'share' && <DeadLetterSetup group={data} />}
            <ResetOffsets group={data} />
            <DeleteGroups groups={[data]} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {(group) => (
          <>
            <LagDiagnosis group={group} trend={trend} />
            {group.lost && (
              <Notice tone="bad" title={`Up to ${formatCount(group.lost, 'record')} lost unread`}>
                Retention or a deletion removed these offsets before the group committed them.
              </Notice>
            )}
            <Stats>
              <Stat label="Lag in offsets" value={formatLag(group)} note={OFFSETS_NOTE} />
              <Stat label="Behind by" value={ifKnown(group.lag_ms, formatDuration)} />
              <Stat label="Produced" value={ifKnown(trend?.producedPerSecond, formatRate)} />
              <Stat
                label="Consumed"
                value={ifKnown(trend?.consumedPerSecond, formatRate)}
                note={
                  group.member_count === 0 && trend?.consumedPerSecond ? 'Includes offset resets' : undefined
                }
              />
              <Stat label="Members" value={group.member_count} />
            </Stats>
            <Card title="Lag since you opened this page">
              <Chart
                label="Lag"
                points={history}
                series={[{ label: 'Offsets', tone: 'info', value: ({ sample }) => sample.lag ?? null }]}
                format={formatCompact}
              />
            </Card>
            <GroupTabs group={group} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function GroupTabs({ group }: { readonly group: Group }) {
  return (
    <Tabs
      tabs={{
        Partitions: <Partitions group={group} />,
        Members: <Members group={group} />,
        ...(group.topology && { Topology: <Topology topology={group.topology} /> }),
        Configuration: (
          <>
            {group.type === 'classic' && (
              <p class="muted">These configs apply once the consumers use group.protocol=consumer.</p>
            )}
            <ConfigEditor
              type="group"
              name={group.id}
              pathName={group.key}
              relevant={RELEVANT_CONFIGS[group.type]}
            />
          </>
        ),
      }}
    />
  )
}

function Partitions({ group }: { readonly group: Group }) {
  const consumers = new Map<string, string[]>()
  for (const { id, client_id, assignment } of group.members)
    for (const { topic, partitions } of assignment)
      for (const name of partitions.map((partition) => partitionName({ topic, partition })))
        consumers.set(name, [...(consumers.get(name) ?? []), client_id || id])
  return (
    <>
      {group.partition_count > group.partitions.length && (
        <p class="muted">
          Showing the {formatNumber(group.partitions.length)} largest lags of{' '}
          {formatNumber(group.partition_count)} partitions. The rates above cover only these.
        </p>
      )}
      <Table
        label="Partitions"
        rows={group.partitions}
        rowKey={partitionName}
        empty={<Empty title="No assigned partitions or committed offsets" />}
        bulkActions={(rows) => (
          <>
            <ResetOffsets group={group} partitions={rows} />
            <DeleteOffsets group={group} partitions={rows} />
          </>
        )}
        columns={[
          { header: 'Topic', cell: ({ topic }) => <a href={href(['topics', topic])}>{topic}</a> },
          { header: 'Partition', kind: 'number', cell: ({ partition }) => partition },
          ...LAG_COLUMNS,
          { header: 'Consumer', kind: 'fill', cell: (row) => consumers.get(partitionName(row))?.join(', ') },
          {
            header: offsetHeader(group),
            kind: 'number',
            cell: (row) => ifKnown(row.committed_offset, formatNumber),
          },
          { header: 'End offset', kind: 'number', cell: (row) => ifKnown(row.end_offset, formatNumber) },
        ]}
        rowActions={(row) =>
          row.lag && row.lag_ms !== 0 ? <a href={nextRecordUrl(row)}>Next record</a> : null
        }
      />
    </>
  )
}
