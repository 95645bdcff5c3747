import { bindParameter } from '../../lib/router.ts'
import { QueryError } from '../../ui/status.tsx'
import './replica-map.css'
import { Check, Crown, LogIn, LogOut, TriangleAlert, X } from 'lucide'
import { parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Badge } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { useBrokers } from './brokers.tsx'
import { ElectLeaders, MovePartitions } from './move-actions.tsx'
import { PartitionLink, type Placement, partitionName } from './partitions.tsx'

const VIEWS = { '': 'Your topics', all: 'With internal', problems: 'Problems' }

/** A grid of partitions by brokers. `brokerId` limits it to the partitions with a replica on that broker. */
export function ReplicaMap({ brokerId }: { readonly brokerId?: number }) {
  const { filter: prefix, ...page } = listParameters()
  const show = parameter('show')
  const filters = {
    prefix,
    ...page,
    internal: show !== '',
    unhealthy: show === 'problems',
    ...(brokerId !== undefined && { broker: brokerId }),
  }
  const query = useGet('/v1/cluster/partitions', { query: filters })
  const brokerQuery = useBrokers()
  const brokers = brokerQuery.data?.brokers ?? []
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter by topic prefix" />
        <Segmented<string> label="Partitions to show" options={VIEWS} {...bindParameter('show')} />
      </div>
      <QueryError of={brokerQuery} />
      <PagedTable
        label="Replicas"
        query={query}
        rows={({ partitions }) => partitions}
        rowKey={partitionName}
        empty={
          <EmptyList title={filters.unhealthy ? 'All replicas are in sync' : 'No partitions'}>
            <p>This map shows which broker leads each partition, and which brokers hold its replicas.</p>
          </EmptyList>
        }
        bulkActions={(rows) => (
          <>
            <MovePartitions partitions={rows} brokers={brokers} />
            <ElectLeaders partitions={rows} />
          </>
        )}
        columns={[
          {
            header: 'Partition',
            cell: (row) => (
              <>
                <PartitionLink {...row} /> {row.leader === null && <Badge tone="bad">No leader</Badge>}
              </>
            ),
          },
          ...brokers.map(({ id, online, rack, host_id }) => ({
            header: [`Broker ${id}`, rack, host_id, !online && 'down'].filter(Boolean).join(' · '),
            cell: (row: Placement) =>
              row.replicas.includes(id) ? <Replica of={row} id={id} /> : <span class="replica" />,
          })),
        ]}
        rowActions={brokers.length > 1 && ((row) => <MovePartitions partitions={[row]} brokers={brokers} />)}
      />
    </>
  )
}

function Replica({ of, id }: { readonly of: Placement; readonly id: number }) {
  const [label, icon, tone, style = ''] = appearanceOf(of, id)
  return (
    <span class={`replica ${style}`} data-tone={tone}>
      <Icon of={icon} />
      {label}
    </span>
  )
}

function appearanceOf({ leader, in_sync, offline, adding, removing }: Placement, id: number) {
  if (offline.includes(id)) return ['Offline', X, 'bad'] as const
  if (leader === id)
    return [removing.includes(id) ? 'Leader, moving out' : 'Leader', Crown, 'info', 'leader'] as const
  if (adding.includes(id)) return ['Moving in', LogIn, 'info', 'moving'] as const
  if (removing.includes(id)) return ['Moving out', LogOut, 'neutral', 'moving'] as const
  return in_sync.includes(id)
    ? (['In sync', Check, 'neutral'] as const)
    : (['Out of sync', TriangleAlert, 'warning'] as const)
}
