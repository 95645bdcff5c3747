import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatCount, formatDuration, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Card, Page, Properties, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { settingsOf } from '../definitions/definition-form.tsx'
import { EnqueueJob } from './job-actions.tsx'
import { ErrorGroups, JobList } from './job-list.tsx'
import { JOB_STATES, NO_NAME, QueueStatus, STATE_LABELS } from './job-status.tsx'
import { DeleteQueues, PauseQueue, QUEUE_FIELDS, SaveQueue } from './queue-actions.tsx'
import { JobNames, QueueCharts, QueueWorkers } from './queue-activity.tsx'

const DEFAULT_SETTINGS = Object.fromEntries(
  QUEUE_FIELDS.map(({ label, when, placeholder = 'None' }) => [label, !when && `${placeholder} (default)`]),
)

/** The page of one queue, with its charts, jobs, workers and settings. */
export function QueuePage({ queue }: { readonly queue: string }) {
  const query = useQuery([queue], (signal) =>
    api.GET('/v1/queues/{queue}', { params: { path: { queue } }, signal }).then(withVersion),
  )
  return (
    <Page
      title={queue}
      parents={[['Job queues', href(['queues'])]]}
      status={query.data && <QueueStatus queue={query.data.definition} />}
      description={query.data && describeActivity(query.data.definition)}
      actions={
        query.data && (
          <>
            <EnqueueJob queue={queue} />
            <PauseQueue queue={query.data.definition} />
            <SaveQueue saved={query.data} />
            <DeleteQueues names={[queue]} />
          </>
        )
      }
    >
      <Loaded query={query}>{({ definition }) => <Content queue={definition} />}</Loaded>
    </Page>
  )
}

function Content({ queue }: { readonly queue: Queue }) {
  const { name, counts, status, owner } = queue
  const activity = useGet('/v1/queues/{queue}/activity', { path: { queue: name } })
  return (
    <>
      <Summary queue={queue} />
      <Loaded query={activity}>{({ history }) => <QueueCharts history={history} />}</Loaded>
      <Tabs
        tabs={{
          Jobs: (
            <Requires permission={['read', 'queue', name]}>
              {counts.failed > 0 && <ErrorGroups queue={name} />}
              <JobList
                queue={name}
                names={activity.data?.names.map((each) => each.name || NO_NAME)}
                isBusy={counts.waiting + counts.running > 0}
              />
            </Requires>
          ),
          Names: <JobNames queue={name} activity={activity} />,
          Workers: <QueueWorkers activity={activity} count={status.workers} />,
          Settings: (
            <Card title="Settings">
              <Properties of={{ ...DEFAULT_SETTINGS, ...settingsOf(QUEUE_FIELDS, queue), Owner: owner }} />
            </Card>
          ),
        }}
      />
    </>
  )
}

function describeActivity({ status: { workers, oldest_waiting_ms: ageMs } }: Queue): string {
  const oldest = ageMs === null ? '' : ` · The oldest job has waited for ${formatDuration(ageMs)}`
  return formatCount(workers, 'worker') + oldest
}

function Summary({ queue }: { readonly queue: Queue }) {
  const { name, counts, status, blocked_reason: blockedReason } = queue
  return (
    <>
      {blockedReason && (
        <Notice tone="bad" title="Dead letters cannot be written">
          {blockedReason}
        </Notice>
      )}
      {status.paused && (
        <Notice tone="warning" title="The queue is paused">
          No job starts until you resume the queue.
        </Notice>
      )}
      {status.unhandled > 0 && (
        <Notice
          tone={status.stalled ? 'bad' : 'warning'}
          title={`No worker has a handler for ${formatCount(status.unhandled, 'waiting job')}`}
        >
          <p>
            Such jobs use no attempts. Deploy a worker that handles{' '}
            <a href={href(['queues', name], { tab: 'names' })}>their names</a>, or cancel them.
          </p>
        </Notice>
      )}
      {status.stalled && status.workers > 0 && status.unhandled === 0 && (
        <Notice tone="bad" title="Jobs are waiting, but none has started recently">
          Check whether the running jobs hang. To end such jobs automatically, set a timeout.
        </Notice>
      )}
      {counts.waiting > 0 && status.workers === 0 && !status.paused && (
        <Notice tone={status.stalled ? 'bad' : 'warning'} title="Jobs are waiting for a worker">
          Start your application's workers. If they are running, check their logs, broker address and queue
          names.
        </Notice>
      )}
      <Stats>
        {JOB_STATES.map((state) => (
          <Stat
            key={state}
            label={STATE_LABELS[state]}
            value={formatNumber(counts[state])}
            tone={state === 'failed' && status.recently_failed > 0 ? 'bad' : undefined}
          />
        ))}
      </Stats>
    </>
  )
}
