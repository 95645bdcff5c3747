import type { Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount, formatDuration, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Card, Page, Properties, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { settingsOf } from '../definitions/definition-form.tsx'
import { EnqueueJob } from './job-actions.tsx'
import { ErrorGroups, JobList } from './job-list.tsx'
import { JOB_STATES, QueueStatus, STATE_LABELS } from './job-status.tsx'
import { DeleteQueues, PauseQueue, QUEUE_FIELDS, SaveQueue } from './queue-actions.tsx'

const DEFAULT_SETTINGS = Object.fromEntries(
  QUEUE_FIELDS.map(({ label, when, placeholder = 'None' }) => [label, !when && `${placeholder} (default)`]),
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
      <Loaded query={query}>
        {({ definition }) => (
          <>
            <Summary queue={definition} />
            <Tabs
              tabs={{
                Jobs: (
                  <Requires permission={['read', 'queue', queue]}>
                    {definition.counts.failed > 0 && <ErrorGroups queue={queue} />}
                    <JobList
                      queue={queue}
                      isBusy={definition.counts.waiting + definition.counts.running > 0}
                    />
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
          No job or schedule run starts until you resume the queue.
        </Notice>
      )}
      {status.stalled && status.workers > 0 && (
        <Notice tone="bad" title="Jobs are waiting, but none has started recently">
          Check whether the running jobs hang. To end such jobs automatically, set a timeout.
        </Notice>
      )}
      {counts.waiting > 0 && status.workers === 0 && !status.paused && (
        <Notice tone={status.stalled ? 'bad' : 'warning'} title="Jobs are waiting for a worker">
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
