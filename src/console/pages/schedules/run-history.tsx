import type { Run } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatDuration } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { Properties } from '../../ui/layout.tsx'
import { Badge } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'

const RUN_STATES = {
  buffered: ['Queued', 'neutral'],
  blocked: ['Blocked', 'bad'],
  available: ['Waiting for a worker', 'warning'],
  running: ['Running', 'info'],
  retrying: ['Retrying', 'warning'],
  completed: ['Completed', 'good'],
  failed: ['Failed', 'bad'],
  cancelled: ['Cancelled', 'neutral'],
} as const

/** The state of a run, as a badge. */
export function RunStatus({ run }: { readonly run: Run }) {
  const [label, tone] = RUN_STATES[run.state]
  return <Badge tone={tone}>{run.stopping ? 'Stopping' : label}</Badge>
}

/** The ID of a run's job, as a link to the job. */
export function JobLink({ run: { queue, job_id: id } }: { readonly run: Run }) {
  return id === null ? null : <a href={href(['queues', queue!, id])}>{id}</a>
}

/** A table of runs, with a timeline from the oldest run until now. */
export function RunHistory({ runs }: { readonly runs: readonly Run[] }) {
  const startOf = (run: Run) => Date.parse(run.fired_at)
  // The browser's clock can be behind the broker's.
  const nowMs = Math.max(Date.now(), ...runs.map((run) => Date.parse(run.ended_at ?? run.fired_at)))
  const durationOf = (run: Run) =>
    Math.max(0, (run.ended_at ? Date.parse(run.ended_at) : nowMs) - startOf(run))
  const firstMs = Math.min(nowMs - 1000, ...runs.map(startOf))
  const percent = (durationMs: number) => (98 * durationMs) / (nowMs - firstMs)
  const bar = (run: Run) => (
    <svg class="run-bar" aria-hidden="true" data-tone={RUN_STATES[run.state][1]}>
      <rect
        x={`${percent(startOf(run) - firstMs)}%`}
        width={`${percent(durationOf(run)) + 2}%`}
        height="100%"
        rx={2}
      />
    </svg>
  )
  const hasWork = runs.some((run) => run.ended_at !== run.fired_at)
  return (
    <Table
      label="Runs"
      rows={runs}
      rowKey={(run) => run.run_id}
      details={(run) => (
        <Properties
          of={{
            'Run ID': run.run_id,
            Fired: <Time value={run.fired_at} withMs />,
            Ended: run.ended_at && <Time value={run.ended_at} withMs />,
            Worker: run.owner,
            Error: run.error && <Code label="error" text={run.error} />,
          }}
        />
      )}
      columns={[
        { header: 'Scheduled for', cell: (run) => <Time value={run.scheduled_for} /> },
        { header: 'Status', cell: (run) => <RunStatus run={run} /> },
        runs.some((run) => run.job_id) && { header: 'Job', cell: (run) => <JobLink run={run} /> },
        { header: `Timeline (last ${formatDuration(nowMs - firstMs)})`, kind: 'fill', cell: bar },
        hasWork && { header: 'Duration', kind: 'number', cell: (run) => formatDuration(durationOf(run)) },
        hasWork && { header: 'Attempts', kind: 'number', cell: (run) => run.attempt },
        runs.some((run) => run.error) && { header: 'Error', cell: (run) => run.error },
      ]}
    />
  )
}
