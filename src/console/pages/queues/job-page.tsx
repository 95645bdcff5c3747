import type { Job, JobAttempt } from '../../../../sdk/javascript/src/generated/paths.ts'
import { stringifyJson } from '../../../base/exact-json.ts'
import { api } from '../../lib/api.ts'
import { formatDuration } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Card, Page, Properties } from '../../ui/layout.tsx'
import { Badge, Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'
import { JobChanges } from './job-actions.tsx'
import { JobStatus, WAITING_REASONS } from './job-status.tsx'

const OUTCOMES = {
  running: ['Running', 'info'],
  completed: ['Completed', 'good'],
  failed: ['Failed', 'bad'],
  'timed-out': ['Timed out', 'bad'],
  'lease-lost': ['Lease lost', 'warning'],
  cancelled: ['Cancelled', 'neutral'],
} as const

/** A payload or result. A large one would freeze the page, so the user downloads it instead. */
function JobValue({ job, field }: { readonly job: Job; readonly field: 'payload' | 'result' }) {
  if (!job[`${field}_omitted`]) return <Code label={field} text={stringifyJson(job[field])} isJson />
  return (
    <p>
      The {field} is too large to show.{' '}
      <a href={`/v1/queues/${encodeURIComponent(job.queue)}/jobs/${job.id}`} download={`job-${job.id}.json`}>
        Download the job
      </a>
    </p>
  )
}

/** The page of one job, with its payload, attempts and outcome. */
export function JobPage({ queue, id }: { readonly queue: string; readonly id: string }) {
  const params = { path: { queue, id }, query: { omit_large: true } }
  const query = useQuery(
    [queue, id],
    (signal) => api.GET('/v1/queues/{queue}/jobs/{id}', { params, signal }),
    { refreshMs: 2_000 },
  )
  return (
    <Page
      title={`Job ${id}`}
      parents={[
        ['Job queues', href(['queues'])],
        [queue, href(['queues', queue])],
      ]}
      status={query.data && <JobStatus job={query.data} />}
      description={query.data?.name}
      actions={query.data && <JobChanges queue={queue} jobs={[query.data]} />}
    >
      <Loaded query={query}>
        {(job) => (
          <>
            {job.waiting_reason && (
              <Notice tone={WAITING_REASONS[job.waiting_reason].tone}>
                {WAITING_REASONS[job.waiting_reason].text}
              </Notice>
            )}
            {job.error && (
              <Card title={job.state === 'completed' ? 'The result was not stored' : 'Last error'}>
                <AttemptDetails {...job.attempts.findLast(({ ended_at }) => ended_at)} error={job.error} />
              </Card>
            )}
            <div class="columns">
              <Card title="Payload">
                <JobValue job={job} field="payload" />
              </Card>
              {job.state === 'completed' && !job.error && (
                <Card title="Result">
                  <JobValue job={job} field="result" />
                </Card>
              )}
            </div>
            {job.attempts.length > 0 && <Attempts attempts={job.attempts} />}
            <Details job={job} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Details({ job }: { readonly job: Job }) {
  return (
    <Card title="Details">
      <Properties
        of={{
          Name: job.name && <a href={href(['queues', job.queue], { name: job.name })}>{job.name}</a>,
          'Deduplication ID': job.deduplication_id && (
            <a href={href(['queues', job.queue], { deduplication_id: job.deduplication_id })}>
              {job.deduplication_id}
            </a>
          ),
          Schedule: job.schedule_id && <a href={href(['schedules', job.schedule_id])}>{job.schedule_id}</a>,
          'Scheduled for': job.scheduled_for && <Time value={job.scheduled_for} />,
          Attempts: job.retry?.attempts ? `${job.attempt} of ${job.retry.attempts}` : job.attempt,
          Priority: job.priority,
          Group: job.group,
          'Timeout per attempt': job.timeout_ms && formatDuration(job.timeout_ms),
          'Depends on': job.depends_on?.length ? (
            <div class="row">
              {job.depends_on.map((each) => (
                <a key={each} href={href(['queues', job.queue, each])}>
                  {each}
                </a>
              ))}
            </div>
          ) : null,
          'Trace ID': job.traceparent && <span class="mono">{job.traceparent.split('-')[1]}</span>,
          Worker: job.owner,
          Enqueued: <Time value={job.enqueued_at} withMs />,
          Due: job.due_at && <Time value={job.due_at} withMs />,
          Ended: job.ended_at && <Time value={job.ended_at} withMs />,
        }}
      />
    </Card>
  )
}

function Attempts({ attempts }: { readonly attempts: readonly JobAttempt[] }) {
  return (
    <Card title="Attempts" description="The last 10 attempts. Click one to see its error and log.">
      <Table
        label="Attempts"
        rows={attempts.toReversed()}
        rowKey={({ attempt, started_at: startedAt }) => `attempt ${attempt} at ${startedAt}`}
        details={(attempt) => <AttemptDetails {...attempt} />}
        columns={[
          { header: 'Attempt', kind: 'number', cell: ({ attempt }) => attempt },
          {
            header: 'Outcome',
            cell: ({ outcome }) => <Badge tone={OUTCOMES[outcome][1]}>{OUTCOMES[outcome][0]}</Badge>,
          },
          { header: 'Worker', cell: ({ owner }) => owner || null },
          { header: 'Started', cell: (attempt) => <Time value={attempt.started_at} /> },
          {
            header: 'Duration',
            kind: 'number',
            cell: ({ started_at: start, ended_at: end }) =>
              end && formatDuration(Date.parse(end) - Date.parse(start)),
          },
          {
            header: 'Progress',
            kind: 'number',
            cell: ({ progress }) => (progress === null ? null : `${Math.floor(progress)}%`),
          },
          { header: 'Error', kind: 'fill', cell: ({ error }) => error },
        ]}
      />
    </Card>
  )
}

function AttemptDetails(attempt: Partial<JobAttempt>) {
  const code = (label: string, text?: string | null) => text && <Code label={label} text={text} />
  return (
    <Properties
      of={{
        Ended: attempt.ended_at && <Time value={attempt.ended_at} withMs />,
        Type: attempt.error_type,
        Message: code('error', attempt.error),
        Cause: code('cause', attempt.error_cause),
        Stack: code('stack', attempt.error_stack),
        Log: code('log', attempt.log) || 'None',
      }}
    />
  )
}
