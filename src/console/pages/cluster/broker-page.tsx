import { formatCount, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { Card, Page, Properties, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { ConfigEditor } from '../configs/config-editor.tsx'
import { BrokerActions, useDrainPreview } from './broker-actions.tsx'
import { AddBrokers, Findings } from './broker-list.tsx'
import { type Broker, BrokerStatus, DiskUsage, useBrokers } from './brokers.tsx'
import { Moves } from './moves.tsx'
import { ReplicaMap } from './replica-map.tsx'

/** One broker, with its lifecycle actions, replicas and configs. */
export function BrokerPage({ id }: { readonly id: number }) {
  const query = useBrokers()
  const broker = query.data?.brokers.find((each) => each.id === id)
  return (
    <Page
      title={`Broker ${id}`}
      parents={[['Cluster', href(['cluster'])]]}
      status={broker && <BrokerStatus broker={broker} />}
      actions={broker && query.data?.brokers.length !== 1 && <BrokerActions broker={broker} />}
    >
      <Loaded query={query}>
        {({ brokers }) =>
          broker === undefined ? (
            <Empty title={`Broker ${id} is not in the cluster`} />
          ) : (
            <Tabs
              tabs={{
                Status: (
                  <>
                    <Summary broker={broker} />
                    {brokers.length === 1 && <AddBrokers brokers={brokers} />}
                  </>
                ),
                Replicas: <ReplicaMap brokerId={id} />,
                Configuration: broker.online ? (
                  <ConfigEditor type="broker" name={String(id)} />
                ) : (
                  <Empty title="Start the broker to see its configs" />
                ),
              }}
            />
          )
        }
      </Loaded>
    </Page>
  )
}

function Summary({ broker }: { readonly broker: Broker }) {
  const { id, state, leaders, replicas, in_sync, voter } = broker
  return (
    <>
      <Findings brokerId={id} />
      {state === 'maintenance' && (
        <Notice title="In maintenance">
          {leaders === 0
            ? 'This broker leads no partitions. You can restart it if the cluster is healthy.'
            : `This broker still leads ${formatCount(leaders, 'partition')}. It keeps those that have no other replica.`}
        </Notice>
      )}
      {(state === 'draining' || state === 'leaving') &&
        (replicas > 0 ? <DrainProgress broker={broker} /> : <Drained broker={broker} />)}
      <Stats>
        <Stat label="Leaders" value={formatNumber(leaders)} />
        <Stat label="Replicas" value={formatNumber(replicas)} />
        <Stat
          label="Out of sync"
          value={formatNumber(replicas - in_sync)}
          tone={in_sync < replicas ? 'warning' : undefined}
        />
      </Stats>
      <Card title="Details">
        <Properties
          of={{
            Address: `${broker.host}:${broker.port}`,
            Rack: broker.rack,
            Host: broker.host_id,
            'Metadata quorum': voter !== null && (voter ? 'Voter' : 'Observer'),
            'Data directory': broker.disks[0]?.path,
            Disk: <DiskUsage broker={broker} />,
          }}
        />
      </Card>
    </>
  )
}

function DrainProgress({ broker: { id, replicas } }: { readonly broker: Broker }) {
  const { data } = useDrainPreview(id)
  return (
    <>
      <Notice
        tone={data?.blocked_reason ? 'warning' : 'info'}
        title={`${formatCount(replicas, 'replica')} left to move`}
      >
        {data?.blocked_reason ?? 'The drain continues if you close this page.'}
      </Notice>
      <Moves brokerId={id} />
    </>
  )
}

function Drained({ broker: { state, voter } }: { readonly broker: Broker }) {
  const leaving =
    voter === false
      ? 'Stop the broker now. The cluster removes it about 10 seconds later.'
      : 'Do not stop the broker yet: it has not left the metadata quorum.'
  return (
    <Notice tone="good" title="All replicas have moved to other brokers">
      {state === 'leaving'
        ? leaving
        : 'Decommission the broker to remove it permanently, or return it to service.'}
    </Notice>
  )
}
