import type { ClusterHealth, ClusterRates } from '../../../../sdk/javascript/src/client.ts'
import { formatBytes, formatCount, formatNumber, ifKnown } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { Card } from '../../ui/layout.tsx'
import { Notice } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'
import { BrokerLink, BrokerStatus, DiskUsage, useBrokers } from '../cluster/brokers.tsx'

const FINDINGS_MAX = 3

/** The cluster's health in words: its most serious problems, each with the next step. */
export function Health({ health }: { readonly health: ClusterHealth }) {
  const { findings, brokers, live_brokers } = health
  const problems = findings.filter(({ severity }) => severity !== 'info')
  // Warnings next to an error are usually its consequences.
  const shown = problems.filter(({ severity }) => severity === problems[0]!.severity).slice(0, FINDINGS_MAX)
  return (
    <>
      {!problems.some(({ blocking }) => blocking) && (
        <Notice
          tone="good"
          title={`The ${brokers === 1 ? 'broker' : 'cluster'} is healthy`}
          actions={<ClusterLink broker={null} />}
        >
          {brokers === 1
            ? 'All partitions are available.'
            : `${live_brokers} of ${brokers} brokers are up, and all partitions are available.`}
        </Notice>
      )}
      {shown.map(({ kind, severity, message, next_step, broker }) => (
        <Notice
          key={message}
          tone={severity === 'error' ? 'bad' : 'warning'}
          title={message}
          actions={
            kind.startsWith('outbox') ? (
              <a class="button" href={href(['outboxes'])}>
                View outboxes
              </a>
            ) : kind === 'logins-failing' ? (
              <FailedLoginsLink />
            ) : (
              <ClusterLink broker={broker} />
            )
          }
        >
          {next_step}
        </Notice>
      ))}
      {problems.length > shown.length && (
        <a href={href(['cluster'])}>{formatCount(problems.length - shown.length, 'more problem')}</a>
      )}
    </>
  )
}

function FailedLoginsLink() {
  const url = href(['access'], { tab: 'audit-log', event: 'login', allowed: 'false' })
  return useAllowed(['read', 'topic', '__audit']) ? (
    <a class="button" href={url}>
      View failed logins
    </a>
  ) : null
}

function ClusterLink({ broker }: { readonly broker: number | null }) {
  return (
    <a class="button" href={href(broker === null ? ['cluster'] : ['cluster', 'brokers', broker])}>
      View {broker === null ? 'cluster' : `broker ${broker}`}
    </a>
  )
}

/** The brokers with their traffic and disk space. */
export function Brokers({ rates }: { readonly rates: ClusterRates | undefined }) {
  const rateOf = (id: number, field: 'bytes_in' | 'bytes_out') =>
    ifKnown(rates?.brokers.find(({ broker }) => broker === id)?.[field], (rate) => `${formatBytes(rate)}/s`)
  return (
    <Card title="Brokers">
      <LoadedTable
        label="Brokers"
        query={useBrokers()}
        rows={({ brokers }) => brokers}
        rowKey={({ id }) => id}
        columns={[
          { header: 'Broker', cell: ({ id }) => <BrokerLink id={id} /> },
          { header: 'Status', cell: (broker) => <BrokerStatus broker={broker} /> },
          { header: 'Address', cell: ({ host, port }) => `${host}:${port}` },
          { header: 'Leaders', kind: 'number', cell: ({ leaders }) => formatNumber(leaders) },
          { header: 'Kafka in', kind: 'number', cell: ({ id }) => rateOf(id, 'bytes_in') },
          { header: 'Kafka out', kind: 'number', cell: ({ id }) => rateOf(id, 'bytes_out') },
          { header: 'Disk', cell: (broker) => <DiskUsage broker={broker} /> },
        ]}
      />
    </Card>
  )
}
