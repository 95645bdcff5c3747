import type { JobSummary, Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatNumber } from '../../lib/format.ts'
import { Badge } from '../../ui/status.tsx'
import type { Column } from '../../ui/table.tsx'

/** Stands for the empty name, because a console URL has no empty parameters. */
export const NO_NAME = '(no name)'

/** The reasons for which a job does not start, in the words of a badge and of a notice. */
export const WAITING_REASONS = {
  'no-handler': {
    label: 'No handler',
    tone: 'warning',
    text: "No worker has a handler for this job's name. The job uses no attempt, and starts when you deploy a worker that has one.",
  },
  isolated: {
    label: 'Must run alone',
    tone: 'warning',
    text: 'Workers died while they ran this job together with others. To find the cause, it waits for a worker that runs no other job.',
  },
  debounced: {
    label: 'Debounced',
    tone: 'neutral',
    text: 'This job starts after the earlier job with the same deduplication ID has finished.',
  },
} as const

export const STATE_LABELS = {
  waiting: 'Waiting',
  delayed: 'Delayed',
  blocked: 'Blocked',
  running: 'Running',
  completed: 'Completed',
  failed: 'Failed',
  cancelled: 'Cancelled',
}
export const JOB_STATES = Object.keys(STATE_LABELS) as JobSummary['state'][]

const TONES = {
  waiting: 'neutral',
  delayed: 'neutral',
  blocked: 'neutral',
  running: 'info',
  completed: 'good',
  failed: 'bad',
  cancelled: 'neutral',
} as const

/** The state of a job, as a badge. */
export function JobStatus({ job }: { readonly job: JobSummary }) {
  const { state, attempt, stopping } = job
  const reason = job.waiting_reason && WAITING_REASONS[job.waiting_reason]
  if (reason) return <Badge tone={reason.tone}>{reason.label}</Badge>
  if (stopping) return <Badge tone="warning">Stopping</Badge>
  if (job.prefetched) return <Badge tone="neutral">Prefetched</Badge>
  if (state === 'delayed' && attempt > 0) return <Badge tone="warning">Retrying</Badge>
  return <Badge tone={TONES[state]}>{STATE_LABELS[state]}</Badge>
}

/** Whether the jobs of a queue are being processed, as a badge. */
export function QueueStatus({ queue: { status } }: { readonly queue: Queue }) {
  if (status.paused) return <Badge tone="warning">Paused</Badge>
  if (status.stalled) return <Badge tone="bad">Stalled</Badge>
  if (status.recently_failed > 0) return <Badge tone="bad">Failing</Badge>
  return status.workers > 0 ? <Badge tone="good">Active</Badge> : <Badge>No workers</Badge>
}

/** Returns the table columns with the number of jobs in each state. Each number links to its jobs. */
export function countColumns<Row extends Pick<Queue, 'counts'>>(
  urlOf: (row: Row, state: string) => string,
): Column<Row>[] {
  return JOB_STATES.filter((state) => state !== 'cancelled').map((state) => ({
    header: STATE_LABELS[state],
    kind: 'number',
    cell: (row) =>
      row.counts[state] === 0 ? (
        <span class="muted">0</span>
      ) : (
        <a href={urlOf(row, state)}>{formatNumber(row.counts[state])}</a>
      ),
  }))
}
