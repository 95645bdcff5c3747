import type { Schedule } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Badge, type Tone } from '../../ui/status.tsx'

/** Returns the health of a schedule. `GET /v1/schedules?only=failing` lists the blocked and failing ones. */
export function scheduleStatus({ state, pattern }: Schedule): readonly [label: string, tone: Tone] {
  if (state.blocked_reason !== null) return ['Blocked', 'bad']
  if (state.paused) return ['Paused', 'neutral']
  if (state.last_run && !['completed', 'cancelled'].includes(state.last_run.state)) return ['Failing', 'bad']
  return state.next === null && pattern !== '@manually' ? ['Ended', 'neutral'] : ['Active', 'good']
}

/** The health of a schedule, as a badge. */
export function ScheduleStatus({ schedule }: { readonly schedule: Schedule }) {
  const [label, tone] = scheduleStatus(schedule)
  return <Badge tone={tone}>{label}</Badge>
}
