import type { ResourceCondition } from '../../../../model/broker/health-report.ts'
import type { ScheduleTarget } from '../../definition.ts'

export const TARGET_MISSING: ResourceCondition = {
  kind: 'schedule-target-missing',
  type: 'schedule',
  label: 'schedules whose queue, topic or webhook does not exist',
  nextStep: 'These schedules cannot run. Create the target again, or change or delete the schedule.',
}

/** Returns a text that identifies a schedule's target, such as `queue mail`. */
export function targetLabel({
  queue,
  topic,
  webhook,
}: Pick<ScheduleTarget, 'queue' | 'topic' | 'webhook'>): string {
  if (queue !== undefined) return `queue ${queue}`
  return topic === undefined ? `webhook ${webhook}` : `topic ${topic}`
}

export function missingTargetReason(label: string): string {
  return `target ${label} does not exist: create it first`
}

/**
 * The leader's view of the targets of schedules, by `targetLabel`. It is not stored. `TargetWatcher` keeps it
 * current.
 */
export class TargetStatus {
  missing = new Set<string>()
  /** The targets that a new leader has not been able to look up yet. */
  unchecked = new Set<string>()

  /** Records that a client's request has just found a target. */
  confirm(target: ScheduleTarget): void {
    this.missing.delete(targetLabel(target))
    this.unchecked.delete(targetLabel(target))
  }

  /** Returns why a call to a webhook must wait. Unlike a queue or topic, a missing webhook would not reject it. */
  waitReason(target: ScheduleTarget): string | null {
    if (target.webhook === undefined) return null
    const label = targetLabel(target)
    if (this.missing.has(label)) return missingTargetReason(label)
    return this.unchecked.has(label) ? `target ${label} has not been looked up yet` : null
  }
}
