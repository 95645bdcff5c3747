import type { Run, Schedule } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Card, Page, Properties, Stat, Stats } from '../../ui/layout.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Time } from '../../ui/values.tsx'
import { Change } from '../definitions/definition-actions.tsx'
import { settingsOf } from '../definitions/definition-form.tsx'
import { PRESETS, RunTimes } from './cron-editor.tsx'
import { Dependencies, describeDependencies } from './dependency-graph.tsx'
import { JobLink, RunHistory } from './run-history.tsx'
import { Backfill, RunNow, SaveSchedule } from './schedule-actions.tsx'
import { SCHEDULE_FIELDS } from './schedule-fields.ts'
import { ScheduleStatus, scheduleStatus } from './schedule-status.tsx'

interface Props {
  readonly schedule: Schedule
}

interface HistoryProps extends Props {
  readonly runs: readonly Run[]
}

async function load(id: string, signal: AbortSignal) {
  const [saved, history, preview] = await Promise.all([
    api.GET('/v1/schedules/{id}', { params: { path: { id } }, signal }).then(withVersion),
    api.GET('/v1/runs', { params: { query: { schedule: id } }, signal }),
    api.GET('/v1/schedules/{id}/preview', { params: { path: { id }, query: { n: 5 } }, signal }),
  ])
  return {
    data: { ...saved.data, runs: history.data.runs, times: preview.data.runs.map((run) => run.due_local) },
  }
}

/** The page of one schedule, with its past and upcoming runs. */
export function SchedulePage({ id }: { readonly id: string }) {
  const query = useQuery([id], (signal) => load(id, signal), { refreshMs: 2_000 })
  const { data: saved } = query
  return (
    <Page
      title={id}
      parents={[['Schedules', href(['schedules'])]]}
      status={saved && <ScheduleStatus schedule={saved.definition} />}
      description={
        saved && (
          <>
            <Timing schedule={saved.definition} /> · <Target schedule={saved.definition} />
          </>
        )
      }
      actions={
        saved && (
          <>
            <RunNow ids={[id]} />
            <Backfill schedule={saved.definition} />
            <Change type="schedule" verb={saved.definition.state.paused ? 'resume' : 'pause'} of={[{ id }]} />
            <SaveSchedule saved={saved} />
            <Change type="schedule" verb="delete" of={[{ id }]} version={saved.version} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {({ definition: schedule, runs, times }) => (
          <>
            <Diagnosis schedule={schedule} runs={runs} />
            <Activity schedule={schedule} runs={runs} />
            <Dependencies current={id} />
            <div class="columns">
              {times.length > 0 && !schedule.state.paused && (
                <Card title="Next runs">
                  <RunTimes times={times} />
                </Card>
              )}
              <Card title="Settings">
                <Properties of={{ ...settingsOf(SCHEDULE_FIELDS, schedule), Owner: schedule.state.owner }} />
              </Card>
            </div>
          </>
        )}
      </Loaded>
    </Page>
  )
}

/** When a schedule runs, in words if its pattern is a preset. */
export function Timing({ schedule }: Props) {
  const { pattern, zone } = schedule
  return (
    <>
      {describeDependencies(schedule) ?? PRESETS[pattern] ?? <span class="mono">{pattern}</span>}
      {zone && !/^@(every|manually)/.test(pattern) && <span class="muted"> ({zone})</span>}
    </>
  )
}

/** The target of a schedule, with a link to its topic, webhook or queue. */
export function Target({ schedule }: Props) {
  const { topic, webhook, queue, name } = schedule.target
  if (topic)
    return (
      <>
        Writes to <a href={href(['topics', topic])}>{topic}</a>
      </>
    )
  if (webhook)
    return (
      <>
        Calls <a href={href(['webhooks', webhook])}>{webhook}</a>
      </>
    )
  return (
    <>
      Enqueues {name} in <a href={href(['queues', queue!])}>{queue}</a>
    </>
  )
}

function Diagnosis({ schedule, runs }: HistoryProps) {
  const { blocked_reason: blockedReason, last_run: lastRun, backfill } = schedule.state
  const { queue } = schedule.target
  return (
    <>
      {blockedReason && (
        <Notice tone="bad" title="Runs cannot start">
          {blockedReason}
        </Notice>
      )}
      {schedule.state.warning && (
        <Notice tone="warning" title="The schedule is ambiguous">
          {schedule.state.warning}
        </Notice>
      )}
      {lastRun && scheduleStatus(schedule)[0] === 'Failing' && (
        <Notice tone="bad" title={lastRun.ended_at ? 'The last run failed' : 'An attempt failed'}>
          <p class="mono">{lastRun.error?.slice(0, 300)}</p>
          {lastRun.ended_at ? 'Fix the cause, then select Run now.' : 'The run is retried automatically.'}
          {lastRun.job_id && (
            <p>
              Job <JobLink run={lastRun} /> has the attempts and their stack traces.
            </p>
          )}
        </Notice>
      )}
      {queue && runs.some(({ state }) => state === 'available') && (
        <Notice tone="warning" title="A run is waiting for a worker">
          <p>
            Check that the queue <a href={href(['queues', queue], { tab: 'workers' })}>{queue}</a> is not
            paused, and has a free worker with a handler for the job. Meanwhile, the overlap policy can skip
            later runs.
          </p>
        </Notice>
      )}
      {backfill && (
        <Notice title="A backfill is in progress">
          Its next run is for <Time value={backfill} />.
        </Notice>
      )}
    </>
  )
}

function Activity({ schedule: { id, state, target }, runs }: HistoryProps) {
  const canReadHistory = useAllowed(['read', 'topic', '__runs'])
  const next = state.due && <Time value={state.due} isRelative />
  return (
    <>
      <Stats>
        <Stat label="Next run" value={next} />
        <Stat label="Last run" value={runs[0] && <Time value={runs[0].fired_at} isRelative />} />
        <Stat label="Runs" value={formatNumber(state.runs)} />
        <Stat label="Missed runs" value={formatNumber(state.missed)} />
      </Stats>
      <Card
        title="Recent runs"
        description={[
          state.runs > runs.length && `Showing ${runs.length} of ${formatNumber(state.runs)} runs.`,
          target.webhook && "A run completes when its call is queued. The webhook's page shows the delivery.",
        ]
          .filter(Boolean)
          .join(' ')}
        actions={
          canReadHistory &&
          state.runs > runs.length && (
            <a href={href(['topics', '__runs'], { path: '$.schedule_id', equals: id })}>Older runs</a>
          )
        }
      >
        {runs.length > 0 ? (
          <RunHistory runs={runs} />
        ) : (
          <Empty title="No runs yet">
            <p>{next && <>The first run is due {next}. </>}To try the schedule, select Run now.</p>
          </Empty>
        )}
      </Card>
    </>
  )
}
