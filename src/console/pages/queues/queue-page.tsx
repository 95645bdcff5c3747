import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatNumber } from '../../lib/format.ts'
import { bindParameter, href, parameter } from '../../lib/router.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Card, Page, Properties, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { listParameters, PagedTable } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'
import { settingsOf } from '../definitions/definition-form.tsx'
import { EnqueueJob, JobChanges } from './job-actions.tsx'
import { JOB_STATES, JobStatus, STATE_LABELS } from './job-status.tsx'
import { DeleteQueues, QUEUE_FIELDS, SaveQueue } from './queue-actions.tsx'

const DEFAULT_SETTINGS = Object.fromEntries(
  QUEUE_FIELDS.map(({ label, placeholder = 'None' }) => [label, `${placeholder} (default)`]),
)

/** The page of one queue, with its jobs and settings. */
export function QueuePage({ queue }: { readonly queue: string }) {
  const query = useQuery([queue], (signal) =>
    api.GET('/v1/queues/{queue}', { params: { path: { queue } }, signal }).then(withVersion),
  )
  return (
    <Page
      title={queue}
      parents={[['Job queues', href(['queues'])]]}
      actions={
        query.data && (
          <>
            <EnqueueJob queue={queue} />
            <SaveQueue saved={query.data} />
            <DeleteQueues names={[queue]} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {({ definition }) => (
          <>
            <Summary queue={definition} />
            <Tabs
              tabs={{
                Jobs: (
                  <Requires permission={['read', 'queue', queue]}>
                    <JobList queue={queue} />
                  </Requires>
                ),
                Settings: (
                  <Card title="Settings">
                    <Properties
                      of={{
                        ...DEFAULT_SETTINGS,
                        ...settingsOf(QUEUE_FIELDS, definition),
                        Owner: definition.owner,
                      }}
                    />
                  </Card>
                ),
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Summary({ queue: { name, counts, blocked_reason: blockedReason } }: { readonly queue: Queue }) {
  return (
    <>
      {blockedReason && (
        <Notice tone="bad" title="Dead letters cannot be written">
          {blockedReason}
        </Notice>
      )}
      {counts.waiting > 0 && counts.running === 0 && (
        <Notice tone="warning" title="Jobs are waiting for a worker">
          <p>Start a worker with an SDK, or run:</p>
          <Code label="worker command" text={cliCommand('job worker', [name], { run: './job.sh' })} />
        </Notice>
      )}
      <Stats>
        {JOB_STATES.map((state) => (
          <Stat
            key={state}
            label={STATE_LABELS[state]}
            value={formatNumber(counts[state])}
            tone={state === 'failed' && counts.failed > 0 ? 'bad' : undefined}
          />
        ))}
      </Stats>
    </>
  )
}

function JobList({ queue }: { readonly queue: string }) {
  const { cursor, limit } = listParameters()
  const state = JOB_STATES.find((each) => each === parameter('state'))
  const params = { path: { queue }, query: { state, cursor, limit } }
  const list = useGet('/v1/queues/{queue}/jobs', params)
  return (
    <>
      <div class="toolbar">
        <Segmented<string>
          label="State"
          options={{ '': 'All', ...STATE_LABELS }}
          {...bindParameter('state')}
        />
      </div>
      <PagedTable
        label="Jobs"
        query={list}
        rows={({ jobs }) => jobs}
        rowKey={({ id }) => id}
        empty={<Empty title={state ? `No ${state} jobs` : 'No jobs'} />}
        bulkActions={(rows) => <JobChanges queue={queue} jobs={rows} />}
        columns={[
          { header: 'Job', cell: ({ id }) => <a href={href(['queues', queue, id])}>{id}</a> },
          { header: 'Status', cell: (job) => <JobStatus job={job} /> },
          { header: 'Worker', kind: 'fill', cell: (job) => job.owner },
          { header: 'Priority', kind: 'number', cell: (job) => job.priority },
          { header: 'Attempts', kind: 'number', cell: (job) => job.attempt },
          { header: 'Enqueued', cell: (job) => <Time value={job.enqueued_at} isRelative /> },
          { header: 'Due', cell: (job) => job.due_at && <Time value={job.due_at} isRelative /> },
          { header: 'Ended', cell: (job) => job.ended_at && <Time value={job.ended_at} isRelative /> },
        ]}
      />
    </>
  )
}
