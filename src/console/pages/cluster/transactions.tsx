import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatDuration } from '../../lib/format.ts'
import { bindParameter, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { Segmented, TextField } from '../../ui/fields.tsx'
import { Properties } from '../../ui/layout.tsx'
import { Badge, Loaded } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { BrokerLink, MissingBrokers } from './brokers.tsx'
import { PartitionLink, partitionName } from './partitions.tsx'

const STATES: Readonly<Record<string, string>> = {
  Empty: 'Idle',
  Ongoing: 'Open',
  PrepareCommit: 'Committing',
  PrepareAbort: 'Aborting',
  CompleteCommit: 'Committed',
  CompleteAbort: 'Aborted',
}
const VIEWS = { '': 'All', open: 'Open', old: 'Open over 1 min' }

/** The transactional IDs, with their latest transactions. */
export function Transactions() {
  const { filter: search, ...page } = listParameters()
  const show = parameter('show')
  const filters = { search, ...page, ...(show !== '' && { open_for_ms: show === 'old' ? 60_000 : 0 }) }
  const query = useGet('/v1/transactions', { query: filters })
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter by ID" />
        <Segmented<string> label="Transactions to show" options={VIEWS} {...bindParameter('show')} />
        <AbortHanging />
      </div>
      <MissingBrokers ids={query.data?.unreachable_brokers} />
      <PagedTable
        label="Transactions"
        query={query}
        rows={({ transactions }) => transactions}
        rowKey={({ id }) => id}
        details={({ id }) => <Details id={id} />}
        empty={
          <EmptyList title="No transactions">
            <p>
              Producers with a <code>transactional.id</code> appear here. An open transaction blocks{' '}
              <code>read_committed</code> consumers of its partitions.
            </p>
          </EmptyList>
        }
        columns={[
          { header: 'Transactional ID', cell: ({ id }) => id },
          {
            header: 'State',
            cell: ({ state }) => (
              <Badge tone={state === 'Ongoing' ? 'info' : 'neutral'}>{STATES[state] ?? state}</Badge>
            ),
          },
          { header: 'Coordinator', cell: ({ coordinator }) => <BrokerLink id={coordinator} /> },
          { header: 'Producer ID', kind: 'number', cell: ({ producer_id }) => producer_id },
        ]}
        rowActions={({ id, state }) => state === 'Ongoing' && <Abort id={id} />}
      />
    </>
  )
}

function Details({ id }: { readonly id: string }) {
  return (
    <Loaded query={useGet('/v1/transactions/{id}', { path: { id } })}>
      {({ started_at_ms, timeout_ms, producer_epoch, partitions }) => (
        <Properties
          of={{
            Started: started_at_ms !== null && <Time value={started_at_ms} isRelative />,
            Timeout: formatDuration(timeout_ms),
            'Producer epoch': producer_epoch,
            Partitions: partitions.length > 0 && (
              <div class="row">
                {partitions.map((each) => (
                  <PartitionLink key={partitionName(each)} {...each} />
                ))}
              </div>
            ),
          }}
        />
      )}
    </Loaded>
  )
}

function Abort({ id }: { readonly id: string }) {
  return (
    <Action
      label="Abort"
      title={`Abort ${id}`}
      variant="danger"
      description="Discards the records of the open transaction. Its producer is fenced and must be restarted."
      permission={['write', 'transactional-id', id]}
      command={() => cliCommand('transaction abort', [id])}
      submit={async () => {
        const { data } = await api.POST('/v1/transactions/{id}/abort', { params: { path: { id } } })
        if (!data.aborted) throw new Error('The transaction has already ended.')
      }}
      success="Transaction aborted"
    />
  )
}

function AbortHanging() {
  return (
    <Action
      label="Abort hanging transaction"
      description="No coordinator tracks a hanging transaction, so it is not in the list. The Brokers tab reports its partition and offset."
      permission={['alter', 'cluster']}
      initial={{ topic: '', partition: '', offset: '' }}
      fields={({ bind }) => (
        <div class="field-row">
          <TextField label="Topic" required {...bind('topic')} />
          <TextField label="Partition" type="number" required {...bind('partition')} />
          <TextField label="Start offset" type="number" required {...bind('offset')} />
        </div>
      )}
      command={({ offset, ...options }) =>
        cliCommand('transaction abort', [], { ...options, 'start-offset': offset })
      }
      submit={({ topic, partition, offset }) =>
        api.POST('/v1/hanging-transactions/abort', {
          body: { topic, partition: Number(partition), start_offset: Number(offset) },
        })
      }
      success="Transaction aborted"
    />
  )
}
