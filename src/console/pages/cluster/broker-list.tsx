import { formatNumber } from '../../lib/format.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card, Collapsible } from '../../ui/layout.tsx'
import { Badge, Loaded, Notice, QueryError } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { Code } from '../../ui/values.tsx'
import { DrainOrReturn } from './broker-actions.tsx'
import { type Broker, BrokerLink, BrokerStatus, DiskUsage, useBrokers } from './brokers.tsx'
import { ElectLeaders, Rebalance } from './move-actions.tsx'

const TONES = { error: 'bad', warning: 'warning', info: 'info' } as const

/** The health findings of the cluster, and its brokers. */
export function BrokerList() {
  return (
    <Loaded query={useBrokers()}>
      {({ brokers, cluster_id }) => (
        <>
          <Findings />
          <Card
            title="Brokers"
            description={`Cluster ID ${cluster_id}`}
            actions={
              brokers.length > 1 && (
                <>
                  <ElectLeaders />
                  <Rebalance />
                </>
              )
            }
          >
            <Table
              label="Brokers"
              rows={[...brokers].sort((a, b) => (a.host_id ?? '').localeCompare(b.host_id ?? ''))}
              rowKey={({ id }) => id}
              columns={[
                brokers.some(({ host_id }) => host_id) && { header: 'Host', cell: ({ host_id }) => host_id },
                { header: 'Broker', cell: ({ id }) => <BrokerLink id={id} /> },
                { header: 'Status', cell: (broker) => <BrokerStatus broker={broker} /> },
                { header: 'Address', cell: ({ host, port }) => `${host}:${port}` },
                brokers.some(({ rack }) => rack) && { header: 'Rack', cell: ({ rack }) => rack },
                { header: 'Leaders', kind: 'number', cell: ({ leaders }) => formatNumber(leaders) },
                {
                  header: 'Replicas',
                  kind: 'number',
                  cell: ({ replicas, in_sync }) =>
                    in_sync < replicas ? (
                      <Badge tone="warning">
                        {formatNumber(in_sync)} of {formatNumber(replicas)} in sync
                      </Badge>
                    ) : (
                      formatNumber(replicas)
                    ),
                },
                { header: 'Disk', cell: (broker) => <DiskUsage broker={broker} /> },
              ]}
              rowActions={(broker) => <DrainOrReturn broker={broker} />}
            />
          </Card>
          <AddBrokers brokers={brokers} />
        </>
      )}
    </Loaded>
  )
}

/** The health findings of the cluster, or the problems of one broker, each with its next step. */
export function Findings({ brokerId }: { readonly brokerId?: number }) {
  const health = useGet('/v1/cluster/health', {})
  return (
    <>
      <QueryError of={health} />
      {health.data?.findings
        .filter(
          ({ broker, severity }) => brokerId === undefined || (broker === brokerId && severity !== 'info'),
        )
        .map(({ severity, message, next_step }) => (
          <Notice key={message} tone={TONES[severity]} title={message}>
            {next_step}
          </Notice>
        ))}
    </>
  )
}

/** The instructions for adding brokers. */
export function AddBrokers({ brokers }: { readonly brokers: readonly Broker[] }) {
  const id = Math.max(...brokers.map((broker) => broker.id)) + 1
  const start = 'millrace start --data DIRECTORY --listen :9092 --peer :9192 --insecure'
  const join = (
    <Code label="command for a new broker" text={`${start} --set node.id=${id} --join EXISTING_HOST:9192`} />
  )
  const security = (
    <p class="muted small">
      Use <code>--insecure</code> only on a trusted network. Otherwise, set up TLS and users with{' '}
      <code>millrace security init</code>.
    </p>
  )
  if (brokers.length > 1)
    return (
      <Collapsible summary="Add a broker">
        <p>
          Start it with an empty data directory. When it appears above, select Rebalance to move replicas to
          it, unless <code>auto.replica.rebalance.enable</code> is on.
        </p>
        {join}
        {security}
      </Collapsible>
    )
  return (
    <Card
      title="Add brokers"
      description="This broker runs alone, so your data has one copy. A cluster of three survives the loss of any one broker."
    >
      <p>1. Restart this broker with its current data directory and a peer address.</p>
      <Code label="command for this broker" text={start} />
      <p>
        2. Start two more brokers on other machines, with empty data directories and the IDs {id} and {id + 1}
        .
      </p>
      {join}
      <p>
        3. Topics with the default replication factor grow to three replicas automatically. The Moves tab
        shows the progress.
      </p>
      {security}
    </Card>
  )
}
