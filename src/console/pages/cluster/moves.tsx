import { exactSize, parseSize } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatBytes, formatCount } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'
import { Card } from '../../ui/layout.tsx'
import { Bar, Empty } from '../../ui/status.tsx'
import { listParameters, PagedTable } from '../../ui/table.tsx'
import { CancelMoves, Rebalance } from './move-actions.tsx'
import { PartitionLink, partitionName } from './partitions.tsx'

const THROTTLE_CONFIG = 'replica.copy.bytes.per.second'

const brokerNames = (ids: readonly number[]) => ids.map((id) => `Broker ${id}`).join(', ') || null

/** The reassignments in progress. With `brokerId`, only those that involve this broker. */
export function Moves({ brokerId }: { readonly brokerId?: number }) {
  const { cursor, limit } = listParameters()
  const isAll = brokerId === undefined
  const filters = { cursor, limit, ...(!isAll && { broker: brokerId }) }
  const query = useGet('/v1/cluster/reassignments', { query: filters })
  const rate = useGet('/v1/cluster/throttle', useAllowed(['describe-configs', 'cluster']) ? {} : null).data
    ?.bytes_per_second
  const total = query.data?.total ?? 0
  return (
    <Card
      title={total > 0 ? `${formatCount(total, 'move')} in progress` : 'Moves'}
      description={rate && `Each broker copies at most ${formatBytes(rate)}/s, in addition to new writes.`}
      actions={
        <>
          {rate && <Throttle rate={rate} />}
          {isAll && <Rebalance />}
          {isAll && total > 0 && <CancelMoves />}
        </>
      }
    >
      <PagedTable
        label="Moves"
        query={query}
        rows={({ reassignments }) => reassignments}
        rowKey={partitionName}
        empty={
          <Empty title={isAll ? 'No replicas are moving' : 'Waiting for the next moves to start'}>
            {isAll && (
              <p>
                Move a partition from the <a href={href(['cluster'], { tab: 'replicas' })}>replica map</a>, or
                rebalance the cluster.
              </p>
            )}
          </Empty>
        }
        columns={[
          { header: 'Partition', cell: (move) => <PartitionLink {...move} /> },
          { header: 'From', cell: ({ removing }) => brokerNames(removing) },
          { header: 'To', cell: ({ adding }) => brokerNames(adding) },
          {
            header: 'Progress',
            kind: 'fill',
            cell: (move) => (
              <Bar label={`Progress of ${partitionName(move)}`} fraction={move.progress ?? 0} />
            ),
          },
          {
            header: 'Copied',
            kind: 'number',
            cell: ({ progress }) => (progress === null ? null : `${Math.floor(progress * 100)}%`),
          },
        ]}
        rowActions={isAll && ((move) => <CancelMoves partitions={[move]} />)}
      />
    </Card>
  )
}

function Throttle({ rate }: { readonly rate: number }) {
  return (
    <Action
      label="Set throttle"
      description="A lower rate protects producers and consumers. It also slows a broker that catches up after a restart."
      permission={['alter-configs', 'cluster']}
      initial={{ text: exactSize(rate) }}
      fields={({ bind }) => (
        <TextField
          label="Bytes per second per broker"
          hint="A size such as 40MiB. Leave it empty to restore the default."
          {...bind('text')}
        />
      )}
      command={({ text }) =>
        text
          ? cliCommand('config set broker all', [`${THROTTLE_CONFIG}=${parseSize(text)}`])
          : cliCommand('config unset broker all', [THROTTLE_CONFIG])
      }
      submit={async ({ text }) => {
        const body = text ? { bytes_per_second: parseSize(text) } : {}
        requireUnchanged(
          (await api.GET('/v1/cluster/throttle')).data.bytes_per_second,
          rate,
          body.bytes_per_second,
        )
        return api.PUT('/v1/cluster/throttle', { body })
      }}
      success="Throttle set"
    />
  )
}
