import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { LoadedTable } from '../../ui/table.tsx'

const ROWS_MAX = 20

/** The queues that hold failed jobs and whose names contain `search`, most failures first. */
export function FailedJobs({ search }: { readonly search: string }) {
  const query = useQuery([], loadQueues, { refreshMs: 15_000 })
  const queues = (query.data ?? []).filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()))
  const none = `No failed jobs in the ${search ? 'matching ' : ''}queues that you may access`
  return (
    <Card
      title="Failed jobs"
      description="A job that has no attempts left stays in its queue, where you can retry it."
    >
      <LoadedTable
        label="Queues with failed jobs"
        query={query}
        rows={() => queues.slice(0, ROWS_MAX)}
        rowKey={({ name }) => name}
        empty={<Empty title={query.error ? 'The current state is unknown' : none} />}
        columns={[
          {
            header: 'Queue',
            cell: ({ name }) => <a href={href(['queues', name], { state: 'failed' })}>{name}</a>,
          },
          {
            header: 'Failed',
            kind: 'number',
            cell: ({ counts }) => <Badge tone="warning">{formatNumber(counts.failed)}</Badge>,
          },
          {
            header: 'In the last hour',
            kind: 'number',
            cell: ({ status }) => formatNumber(status.recently_failed),
          },
          {
            header: 'Dead-letter topic',
            kind: 'fill',
            cell: ({ dead_letter: topic }) => topic && <a href={href(['dead-letters', topic])}>{topic}</a>,
          },
        ]}
      />
      {queues.length > ROWS_MAX && (
        <a href={href(['queues'])}>{formatCount(queues.length - ROWS_MAX, 'more queue')} with failed jobs</a>
      )}
    </Card>
  )
}

/** Reads every page, because `only=failing` omits a queue whose failures are older than an hour. */
async function loadQueues(signal: AbortSignal) {
  const found: Queue[] = []
  const query = { cursor: '', limit: 1_000 }
  do {
    const { data } = await api.GET('/v1/queues', { params: { query }, signal })
    found.push(...data.queues.filter(({ counts }) => counts.failed > 0))
    query.cursor = data.next ?? ''
  } while (query.cursor !== '')
  return { data: found.sort((a, b) => b.counts.failed - a.counts.failed) }
}
