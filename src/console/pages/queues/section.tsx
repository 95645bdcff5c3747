import { ListChecks } from 'lucide'
import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Page } from '../../ui/layout.tsx'
import { type Column, EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { JobPage } from './job-page.tsx'
import { JOB_STATES, STATE_LABELS } from './job-status.tsx'
import { DeleteQueues, SaveQueue } from './queue-actions.tsx'
import { QueuePage } from './queue-page.tsx'

export const QUEUES_SECTION: Section = {
  path: 'queues',
  label: 'Job queues',
  icon: ListChecks,
  pagePermission: (queue, id) => [id ? 'read' : 'describe', 'queue', queue],
  View({ segments: [queue, id] }) {
    if (!queue) return <QueueList />
    return id ? <JobPage queue={queue} id={id} /> : <QueuePage queue={queue} />
  },
  async search(prefix, signal) {
    const { data } = await api.GET('/v1/queues', { params: { query: { prefix, limit: 5 } }, signal })
    return data.queues.map(({ name }) => name)
  },
}

const COUNT_COLUMNS = JOB_STATES.map(
  (state): Column<Queue> => ({
    header: STATE_LABELS[state],
    kind: 'number',
    cell: ({ name, counts }) =>
      counts[state] === 0 ? (
        <span class="muted">0</span>
      ) : (
        <a href={href(['queues', name], { state })}>{formatNumber(counts[state])}</a>
      ),
  }),
)

function QueueList() {
  const { filter: prefix, ...page } = listParameters()
  const query = { prefix, ...page }
  const list = useGet('/v1/queues', { query })
  return (
    <Page
      title="Job queues"
      description="Background jobs that run on your workers, with retries."
      actions={<SaveQueue />}
    >
      <Filter label="Filter by name prefix" />
      <PagedTable
        label="Queues"
        query={list}
        rows={({ queues }) => queues}
        rowKey={({ name }) => name}
        empty={
          <EmptyList title="No queues yet">
            <p>Create a queue, then enqueue a job and start a worker.</p>
          </EmptyList>
        }
        bulkActions={(rows) => <DeleteQueues names={rows.map(({ name }) => name)} />}
        columns={[
          {
            header: 'Name',
            kind: 'fill',
            cell: ({ name }) => <a href={href(['queues', name])}>{name}</a>,
          },
          ...COUNT_COLUMNS,
        ]}
      />
    </Page>
  )
}
