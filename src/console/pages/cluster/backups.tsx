import { formatDuration, formatNumber } from '../../lib/format.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Notice } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'

/** The age of the last backup and the loss of a failover to a standby, for each backup repository. */
export function Backups() {
  const query = useGet('/v1/backups/repositories', {}, { refreshMs: 1_000 })
  // The last response would understate the loss for as long as the broker is unreachable.
  const describe = (seconds: number | null) =>
    seconds === null || query.error ? 'unknown' : `a failover now loses up to ${formatNumber(seconds + 1)} s`
  return (
    <Card
      title="Backups and standbys"
      description="A failover to a standby applies the newest backup of its repository, and loses the writes since then."
    >
      <LoadedTable
        label="Repositories"
        query={query}
        rows={({ repositories }) => repositories}
        rowKey={({ repository }) => repository}
        empty={
          <Notice tone="neutral" title="The cluster has no backup">
            Run <code>millrace backup schedule</code> to create backups.
          </Notice>
        }
        columns={[
          { header: 'Repository', kind: 'wrap', cell: ({ repository }) => repository },
          {
            header: 'Last backup',
            cell: ({ age_seconds: seconds }) =>
              seconds === null || query.error ? 'unknown' : `${formatDuration(seconds * 1_000)} ago`,
          },
          { header: 'Data loss', kind: 'wrap', cell: ({ lag_seconds }) => describe(lag_seconds) },
        ]}
      />
    </Card>
  )
}
