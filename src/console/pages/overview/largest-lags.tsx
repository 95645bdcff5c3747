import { api } from '../../lib/api.ts'
import { formatDuration, formatNumber, ifKnown } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { GroupState } from '../groups/group-list.tsx'

/** The consumer groups that are furthest behind. */
export function LargestLags() {
  const query = useQuery([], (signal) =>
    api.GET('/v1/groups', { params: { query: { sort: 'lag', details: true, limit: 5 } }, signal }),
  )
  return (
    <Card
      title="Largest consumer lags"
      description={query.data?.complete === false && 'Some groups could not be checked.'}
      actions={
        <a class="small" href={href(['groups'], { sort: 'lag' })}>
          View all
        </a>
      }
    >
      <Loaded query={query}>
        {({ groups }) => (
          <Table
            label="Largest lags"
            rows={groups}
            rowKey={({ key }) => key}
            empty={<Empty title="No lag found" />}
            columns={[
              { header: 'Group', cell: ({ id, key }) => <a href={href(['groups', key])}>{id || key}</a> },
              { header: 'State', cell: (group) => <GroupState group={group} /> },
              { header: 'Lag', kind: 'number', cell: ({ lag }) => ifKnown(lag, formatNumber) },
              {
                header: 'Behind by',
                kind: 'number',
                cell: ({ lag_ms }) => (lag_ms ? formatDuration(lag_ms) : null),
              },
            ]}
          />
        )}
      </Loaded>
    </Card>
  )
}
