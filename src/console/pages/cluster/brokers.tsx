import type { ClusterBroker } from '../../../../sdk/javascript/src/client.ts'
import { formatBytes } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Badge, Bar, Notice } from '../../ui/status.tsx'

export type Broker = ClusterBroker

const STATE_LABELS = { maintenance: 'Maintenance', draining: 'Draining', leaving: 'Decommissioning' }

export function useBrokers() {
  return useGet('/v1/cluster/brokers', {})
}

export function BrokerLink({ id }: { readonly id: number }) {
  return <a href={href(['cluster', 'brokers', id])}>Broker {id}</a>
}

/** The badges for a broker's availability, state and role. */
export function BrokerStatus({
  broker: { online, state, controller, replicas },
}: {
  readonly broker: Broker
}) {
  return (
    <>
      <Badge tone={online ? 'good' : 'bad'}>{online ? 'Up' : 'Down'}</Badge>{' '}
      {state !== 'active' && (
        <Badge tone="warning">
          {state === 'draining' && replicas === 0 ? 'Drained' : STATE_LABELS[state]}
        </Badge>
      )}{' '}
      {controller && <Badge tone="info">Controller</Badge>}
    </>
  )
}

/** The free space of a broker's disk, with a bar for the used space. */
export function DiskUsage({ broker: { id, disks } }: { readonly broker: Broker }) {
  const [disk] = disks
  if (disk?.failed) return <Badge tone="bad">Failed</Badge>
  if (disk?.total_bytes == null || disk.usable_bytes === null) return <span class="muted">Unknown</span>
  const used = 1 - disk.usable_bytes / disk.total_bytes
  return (
    <div class="small">
      <div>
        {formatBytes(disk.usable_bytes)} free of {formatBytes(disk.total_bytes)}
      </div>
      <Bar label={`Disk usage of broker ${id}`} fraction={used} tone={used > 0.9 ? 'bad' : 'info'} />
    </div>
  )
}

/** Warns that a cluster-wide list may be incomplete, because the brokers in `ids` did not respond. */
export function MissingBrokers({ ids = [] }: { readonly ids: readonly number[] | undefined }) {
  return ids.length === 0 ? null : (
    <Notice tone="warning">
      This list may be incomplete: broker {ids.join(' and broker ')} did not respond.
    </Notice>
  )
}
