import { formatCount, formatDuration } from '../../lib/format.ts'
import { useGet } from '../../lib/use-query.ts'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { BrokerLink, MissingBrokers } from './brokers.tsx'
import { SetQuota } from './quotas.tsx'

/** The Kafka connections of all brokers. */
export function Clients() {
  const { filter: search, ...page } = listParameters()
  const query = useGet('/v1/cluster/clients', { query: { search, ...page } })
  return (
    <>
      <div class="row">
        <Filter label="Filter by client ID, user or host" />
        {query.data && <span class="muted">{formatCount(query.data.total, 'connection')}</span>}
      </div>
      <MissingBrokers ids={query.data?.unreachable_brokers} />
      <PagedTable
        label="Clients"
        query={query}
        rows={({ clients }) => clients}
        rowKey={({ broker, id }) => `${broker}-${id}`}
        empty={
          <EmptyList title="No Kafka clients are connected">
            <p>Use any address from the Brokers tab as the bootstrap server of your client.</p>
          </EmptyList>
        }
        columns={[
          { header: 'Client ID', kind: 'fill', cell: ({ client_id }) => client_id || null },
          { header: 'User', cell: ({ user }) => user },
          { header: 'Software', cell: ({ software }) => software || null },
          { header: 'Address', cell: ({ host, port }) => `${host}:${port}` },
          { header: 'Broker', cell: ({ broker }) => <BrokerLink id={broker} /> },
          { header: 'Connected for', kind: 'number', cell: ({ age_ms }) => formatDuration(age_ms) },
        ]}
        rowActions={({ client_id }) => client_id && <SetQuota label="Set quota" entity={{ client_id }} />}
      />
    </>
  )
}
