import type { PartitionChanges } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatBytes, formatCount } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { CheckField, SelectField } from '../../ui/fields.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Broker } from './brokers.tsx'
import { type Partition, type Placement, partitionName } from './partitions.tsx'

const ALTER = ['alter', 'cluster'] as const

/** Throws if the change failed for any partition, so that the dialog shows the reason. */
function check({ data: { changed, failed, errors } }: { readonly data: PartitionChanges }): void {
  if (failed > 0)
    throw new Error(`${formatCount(failed, 'partition')} failed, and ${changed} changed: ${errors[0]}`)
}

function selectionOf(partitions: readonly Partition[] | undefined) {
  return partitions ? { partitions: partitions.map(({ topic, partition }) => ({ topic, partition })) } : {}
}

interface MoveProps {
  readonly partitions: readonly Placement[]
  readonly brokers: readonly Broker[]
}

/** The button that reassigns partitions. If only the preferred leader changes, it also elects that leader. */
export function MovePartitions({ partitions, brokers }: MoveProps) {
  const first = partitions[0]!
  const targetOf = ({ replicas, removing }: Placement) => replicas.filter((id) => !removing.includes(id))
  const current = targetOf(first)
  const isSingle = partitions.length === 1
  const isTransfer = (ids: number[]) =>
    isSingle && first.adding.length === 0 && `${ids.toSorted()}` === `${current.toSorted()}`
  async function submit({ ids }: { ids: number[] }): Promise<void> {
    if (ids.length === 0) throw new Error('Select at least one broker.')
    if (isSingle) {
      const query = { prefix: first.topic, internal: true, limit: 1000 }
      const { data } = await api.GET('/v1/cluster/partitions', { params: { query } })
      const stored = data.partitions.find((each) => partitionName(each) === partitionName(first))
      requireUnchanged(targetOf(stored ?? first), current, ids)
    }
    const reassignments = partitions.map(({ topic, partition }) => {
      const start = isSingle ? 0 : partition % ids.length
      return { topic, partition, replicas: [...ids.slice(start), ...ids.slice(0, start)] }
    })
    check(await api.POST('/v1/cluster/reassignments', { body: { reassignments } }))
    if (isTransfer(ids)) check(await api.POST('/v1/cluster/elections', { body: selectionOf(partitions) }))
  }
  return (
    <Action
      label="Move"
      title={`Move ${isSingle ? partitionName(first) : formatCount(partitions.length, 'partition')}`}
      description="Select the brokers that should hold a replica. Old replicas are removed after the new ones have caught up."
      permission={ALTER}
      initial={{ ids: current }}
      fields={(form) => <MoveFields partitions={partitions} brokers={brokers} {...form} />}
      command={({ ids }) =>
        isTransfer(ids)
          ? cliCommand('partition transfer', [partitionName(first)], { to: ids[0] })
          : cliCommand('partition move', partitions.map(partitionName), { to: ids.join() })
      }
      submit={submit}
      success="Move started"
    />
  )
}

function MoveFields({ partitions, brokers, values: { ids }, set }: MoveProps & Form<{ ids: number[] }>) {
  const without = (id: number) => ids.filter((each) => each !== id)
  return (
    <>
      <div class="field-row">
        {brokers.map(({ id, rack, host_id, online, state, replicas }) => (
          <CheckField
            key={id}
            label={`Broker ${id}`}
            hint={[
              formatCount(replicas, 'replica'),
              rack,
              host_id,
              !online && 'down',
              state !== 'active' && state,
            ]
              .filter(Boolean)
              .join(', ')}
            value={ids.includes(id)}
            onChange={(isChecked) => set({ ids: isChecked ? [...ids, id] : without(id) })}
          />
        ))}
      </div>
      {partitions.length === 1 && (
        <SelectField
          label="Preferred leader"
          options={Object.fromEntries(ids.map((id) => [id, `Broker ${id}`]))}
          value={String(ids[0])}
          onChange={(id) => set({ ids: [Number(id), ...without(Number(id))] })}
        />
      )}
      {partitions.some(({ replicas, removing }) => replicas.length - removing.length !== ids.length) && (
        <Notice tone={ids.length < 3 ? 'warning' : 'info'}>
          The replication factor changes to {ids.length}. A partition needs 3 replicas to stay available when
          a broker fails.
        </Notice>
      )}
    </>
  )
}

/** The button that cancels the replica reassignments of `partitions`. Default: all reassignments. */
export function CancelMoves({ partitions }: { readonly partitions?: readonly Partition[] }) {
  return (
    <Action
      label={partitions ? 'Cancel move' : 'Cancel all moves'}
      variant="danger"
      description="The replicas stay on their previous brokers. A drain starts its moves again until you return the broker to service."
      permission={ALTER}
      command={() => cliCommand('partition move', partitions?.map(partitionName), { cancel: true })}
      submit={() =>
        api.POST('/v1/cluster/reassignments/cancel', { body: selectionOf(partitions) }).then(check)
      }
      success="Cancelled"
    />
  )
}

/** The button that runs a preferred leader election in `partitions`. Default: all partitions. */
export function ElectLeaders({ partitions }: { readonly partitions?: readonly Partition[] }) {
  return (
    <Action
      label="Elect preferred leaders"
      description="Returns the leadership of each partition to its preferred replica, for example after a restart. No data is copied."
      permission={ALTER}
      command={() => cliCommand('partition elect', partitions?.map(partitionName))}
      submit={() => api.POST('/v1/cluster/elections', { body: selectionOf(partitions) }).then(check)}
      success="Preferred leaders elected"
    />
  )
}

/** The button that previews and starts a rebalance. With `brokerId`, replicas move only to that broker. */
export function Rebalance({ brokerId }: { readonly brokerId?: number }) {
  const target = brokerId === undefined ? {} : { broker: brokerId }
  return (
    <Action
      label={brokerId === undefined ? 'Rebalance' : 'Move replicas here'}
      description="Evens out data, replicas and preferred leaders across the active brokers. Partitions stay available."
      permission={[ALTER, ['describe-configs', 'cluster']]}
      fields={() => <RebalancePreview {...target} />}
      command={() =>
        brokerId === undefined
          ? cliCommand('cluster rebalance', [], { yes: true })
          : cliCommand('broker add', [brokerId])
      }
      submit={() => api.POST('/v1/cluster/rebalance', { body: target }).then(check)}
      success="Rebalance started"
      onDone={() => navigate(['cluster'], { tab: 'moves' })}
    />
  )
}

function RebalancePreview(target: { readonly broker?: number }) {
  const body = { ...target, dry_run: true }
  const query = useQuery([], (signal) => api.POST('/v1/cluster/rebalance', { body, signal }), {
    refreshMs: null,
  })
  return (
    <Loaded query={query}>
      {({ moves, bytes, complete }) =>
        moves.length === 0 ? (
          <Notice tone="good" title="Already balanced">
            No partition needs to move.
          </Notice>
        ) : (
          <>
            <Notice
              title={`${formatCount(moves.length, 'partition')} will change, with ${formatBytes(bytes)} to copy`}
            >
              {!complete && 'More moves are needed. Rebalance again when these have finished.'}
            </Notice>
            <Table
              label="Planned moves"
              rows={moves}
              rowKey={partitionName}
              columns={[
                { header: 'Partition', kind: 'fill', cell: partitionName },
                {
                  header: 'Brokers',
                  cell: ({ before, replicas }) => `${before.join(', ')} → ${replicas.join(', ')}`,
                },
                { header: 'To copy', kind: 'number', cell: (move) => formatBytes(move.bytes) },
              ]}
            />
          </>
        )
      }
    </Loaded>
  )
}
