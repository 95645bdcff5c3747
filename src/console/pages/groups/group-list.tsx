import type { GroupSummary } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount, formatDuration, formatNumber, ifKnown } from '../../lib/format.ts'
import { href, parameter, setParameters } from '../../lib/router.ts'
import { useDetailedList } from '../../lib/use-detailed-list.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { type Column, EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { Code } from '../../ui/values.tsx'
import { DeleteGroups } from './group-actions.tsx'
import { GROUP_TYPES, groupName } from './labels.ts'

/** Formats a lag, as a lower bound if it omits unavailable partitions. */
export function formatLag({ lag, unknown_lag_count }: Pick<GroupSummary, 'lag' | 'unknown_lag_count'>) {
  if (!unknown_lag_count) return ifKnown(lag, formatNumber)
  return lag === undefined ? 'Unknown' : `≥ ${formatNumber(lag)}`
}

/** The table columns for the lag of a group or of one of its partitions. */
export const LAG_COLUMNS: readonly Column<
  Pick<GroupSummary, 'lag' | 'lag_ms' | 'lost' | 'unknown_lag_count'>
>[] = [
  {
    header: 'Lag',
    kind: 'number',
    cell: (row) =>
      row.lost ? (
        <>
          <Badge tone="bad">{formatNumber(row.lost)} lost</Badge> {formatLag(row)}
        </>
      ) : (
        formatLag(row)
      ),
  },
  { header: 'Behind by', kind: 'number', cell: ({ lag_ms }) => (lag_ms ? formatDuration(lag_ms) : null) },
]

const COLUMNS: readonly Column<GroupSummary>[] = [
  { header: 'Group', cell: (group) => <a href={href(['groups', group.key])}>{groupName(group)}</a> },
  { header: 'Type', cell: ({ type }) => GROUP_TYPES[type] },
  { header: 'State', cell: (group) => <GroupState group={group} /> },
  {
    header: 'Topics',
    kind: 'fill',
    cell: ({ topics }) =>
      topics?.map((topic, index) => [
        index > 0 && ', ',
        <a key={topic} href={href(['topics', topic])}>
          {topic}
        </a>,
      ]),
  },
  { header: 'Members', kind: 'number', cell: (group) => group.member_count },
  ...LAG_COLUMNS,
]

/** Lists all consumer groups with their lag, or those of one topic. */
export function GroupList({ topic = '' }) {
  const { filter: search, ...page } = listParameters()
  const sort = parameter('sort') === 'lag' ? 'lag' : 'name'
  const type = Object.hasOwn(GROUP_TYPES, parameter('type'))
    ? (parameter('type') as GroupSummary['type'])
    : ''
  const query = useDetailedList([search, type, topic, sort, page], (details, signal) =>
    api.GET('/v1/groups', {
      params: { query: { search, sort, details, ...page, ...(topic && { topic }), ...(type && { type }) } },
      signal,
    }),
  )
  return (
    <>
      <div class="row">
        <Filter label="Filter by group ID" />
        <Segmented
          label="Groups"
          options={{ name: 'All', lag: 'Largest lags' }}
          value={sort}
          onChange={(sort) => setParameters({ sort, cursor: '' })}
        />
        <Segmented
          label="Group type"
          options={{ '': 'Any', ...GROUP_TYPES }}
          value={type}
          onChange={(type) => setParameters({ type, cursor: '' })}
        />
        {query.data && <span class="muted small row-end">{formatCount(query.data.total, 'group')}</span>}
      </div>
      {query.data?.complete === false && (
        <Notice tone="warning">
          A group coordinator or partition is unavailable, so some groups may be missing.
        </Notice>
      )}
      <PagedTable
        label="Consumer groups"
        query={query}
        rows={({ groups }) => groups}
        rowKey={({ key }) => key}
        columns={COLUMNS}
        bulkActions={(rows) => <DeleteGroups groups={rows} />}
        empty={
          sort === 'lag' ? (
            <EmptyList title={query.data?.complete ? 'No group lags' : 'The lag is unknown'} />
          ) : type ? (
            <EmptyList title={`No groups of type ${GROUP_TYPES[type]}`} />
          ) : (
            <EmptyList title={topic ? 'No group consumes this topic' : 'No consumer groups yet'}>
              <p>A group appears when a consumer connects with a group ID.</p>
              <Code
                label="command"
                text={cliCommand('consume', [topic || 'orders'], { group: 'my-group' })}
              />
            </EmptyList>
          )
        }
      />
    </>
  )
}

/** A badge with a group's state in plain words. */
export function GroupState({ group: { state, lag } }: { readonly group: GroupSummary }) {
  if (state === 'Stable') return <Badge tone="good">Stable</Badge>
  if (state === 'Empty') return <Badge tone={lag ? 'warning' : 'neutral'}>No members</Badge>
  if (state === 'NotReady') return <Badge tone="warning">Not ready</Badge>
  return <Badge tone="info">{state.endsWith('Rebalance') ? 'Rebalancing' : state}</Badge>
}
