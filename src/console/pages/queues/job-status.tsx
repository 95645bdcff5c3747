import type { JobSummary, Queue } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Badge } from '../../ui/status.tsx'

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
export function JobStatus({ job: { state, attempt, stopping } }: { readonly job: JobSummary }) {
  if (stopping) return <Badge tone="warning">Stopping</Badge>
  if (state === 'delayed' && attempt > 0) return <Badge tone="warning">Retrying</Badge>
  return <Badge tone={TONES[state]}>{STATE_LABELS[state]}</Badge>
}

/** Whether the jobs of a queue are being processed, as a badge. */
export function QueueStatus({ queue: { status, counts } }: { readonly queue: Queue }) {
  if (status.paused) return <Badge tone="warning">Paused</Badge>
  if (status.stalled) return <Badge tone="bad">Stalled</Badge>
  if (counts.failed > 0) return <Badge tone="bad">Failing</Badge>
  return status.workers > 0 ? <Badge tone="good">Active</Badge> : <Badge>No workers</Badge>
}
