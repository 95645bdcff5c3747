import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Empty } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'
import { GroupState, LAG_COLUMNS } from '../groups/group-list.tsx'

/** The consumer groups that are furthest behind. */
export function LargestLags() {
  const query = useGet('/v1/groups', { query: { sort: 'lag', details: true, limit: 5 } })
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
      <LoadedTable
        label="Largest lags"
        query={query}
        rows={({ groups }) => groups}
        rowKey={({ key }) => key}
        empty={<Empty title={query.data?.complete ? 'No lag found' : 'The lag is unknown'} />}
        columns={[
          { header: 'Group', cell: ({ id, key }) => <a href={href(['groups', key])}>{id || key}</a> },
          { header: 'State', cell: (group) => <GroupState group={group} /> },
          ...LAG_COLUMNS,
        ]}
      />
    </Card>
  )
}
