import { ListChecks } from 'lucide'
import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatDuration, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page } from '../../ui/layout.tsx'
import { Empty } from '../../ui/status.tsx'
import { EmptyList, PagedTable } from '../../ui/table.tsx'
import { DefinitionFilter, definitionQuery } from '../definitions/definition-filter.tsx'
import { JobPage } from './job-page.tsx'
import { countColumns, QueueStatus } from './job-status.tsx'
import { DeleteQueues, SaveQueue } from './queue-actions.tsx'
import { QueuePage } from './queue-page.tsx'

export const QUEUES_SECTION: Section = {
  path: 'queues',
  label: 'Job queues',
  icon: ListChecks,
  features: ['jobs'],
  pagePermission: (queue, id) => [id ? 'read' : 'describe', 'queue', queue],
  View({ segments: [queue, id] }) {
    if (!queue) return <QueueList />
    return id ? <JobPage queue={queue} id={id} /> : <QueuePage queue={queue} />
  },
  search: findQueues,
}

/** Returns the first queue names that start with `prefix`. */
export async function findQueues(prefix: string, signal: AbortSignal): Promise<string[]> {
  const { data } = await api.GET('/v1/queues', { params: { query: { prefix, limit: 5 } }, signal })
  return data.queues.map(({ name }) => name)
}

function QueueList() {
  const query = definitionQuery()
  const list = useGet('/v1/queues', { query })
  return (
    <Page
      title="Job queues"
      description="Background jobs that run on your workers, with retries."
      actions={<SaveQueue />}
    >
      <DefinitionFilter />
      <PagedTable
        label="Queues"
        query={list}
        rows={({ queues }) => queues}
        rowKey={({ name }) => name}
        empty={
          query.only ? (
            <Empty title="No failing queues" />
          ) : (
            <EmptyList title="No queues yet">
              <p>Create a queue, then enqueue a job and start a worker.</p>
            </EmptyList>
          )
        }
        bulkActions={(rows) => <DeleteQueues names={rows.map(({ name }) => name)} />}
        columns={[
          {
            header: 'Name',
            kind: 'fill',
            cell: ({ name }) => <a href={href(['queues', name])}>{name}</a>,
          },
          { header: 'Status', cell: (queue) => <QueueStatus queue={queue} /> },
          { header: 'Workers', kind: 'number', cell: ({ status }) => formatNumber(status.workers) },
          {
            header: 'Oldest waiting',
            kind: 'number',
            cell: ({ status: { oldest_waiting_ms: ageMs } }) =>
              ageMs === null ? null : formatDuration(ageMs),
          },
          ...countColumns<Queue>(({ name }, state) => href(['queues', name], { state })),
        ]}
      />
    </Page>
  )
}
