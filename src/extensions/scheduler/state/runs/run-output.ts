import { WEBHOOK_CALLS_TOPIC } from '../../../../model/formats/service-records.ts'
import { routeOrWait } from '../../../../state-machine/service/output-buffer/placeholder-routes.ts'
import { type DenialOf, SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import type {
  Effect,
  EffectRecord,
  ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../../state-machine/state-machine.ts'
import { topicEffect } from '../../../jobs/state/topic-effects.ts'
import type { NamedSchedule } from '../../definition.ts'
import { scheduleOwnerPermissions } from '../../permissions.ts'
import type { ScheduleState } from '../commands.ts'
import type { DependencyChecker } from '../dag/dependency-checker.ts'
import type { StoredSchedule } from '../schedules/schedule-store.ts'
import { runRecord } from './run-record.ts'

/** Stands in for a run when a schedule's target is only checked. */
const PROBE_RUN = { id: '', scheduledMs: 0, firedMs: 0 }

/** Returns why a schedule may not run, or null if its owner has all permissions that it needs. */
export function scheduleDenialReason(
  { owner, definition }: NamedSchedule,
  denialOf: DenialOf,
): string | null {
  return denialOf(owner, definition, scheduleOwnerPermissions)
}

/**
 * The message for a run that is postponed because the output buffer (records not yet written to their topics) is
 * full.
 */
export const OUTPUT_FULL_REASON =
  "the target partition is unavailable or too slow, and its share or the owner's share of the output buffer is full"

/**
 * Returns the effect (output record) that sends a run's record to its target topic or webhook, or the reason
 * why the run must wait.
 */
export function runEffect(
  { definition, owner }: NamedSchedule,
  record: EffectRecord,
  context: ServiceContext,
): Effect | string {
  const { topic } = definition.target
  let effect: Effect | string
  if (topic === undefined) {
    const target = routeOrWait(WEBHOOK_CALLS_TOPIC, record, SERVICE_ACTOR, context)
    effect = { target, records: [record], user: owner?.name }
  } else effect = topicEffect(topic, record, owner, context)
  const isBlocked = typeof effect === 'object' && context.isBlocked(effect.target, effect.user)
  return isBlocked ? OUTPUT_FULL_REASON : effect
}

/** Returns why a schedule cannot write to its target topic, or null if it can. */
export function checkTargetTopic(
  { id, definition, owner }: NamedSchedule,
  context: ServiceContext,
): string | null {
  const { target } = definition
  if (target.topic === undefined) return null
  const effect = topicEffect(target.topic, runRecord(target, id, PROBE_RUN), owner, context)
  return typeof effect === 'string' ? effect : null
}

/** Returns a schedule together with the reason, if any, why its runs are blocked. */
export function describeSchedule(
  schedule: StoredSchedule,
  context: ServiceContext,
  dependencyChecker?: DependencyChecker,
): ScheduleState {
  const denial = scheduleDenialReason(schedule, context.denialOf)
  if (denial !== null) return { schedule, blockedReason: denial, isDenied: true }
  const { dueMs, pendingRuns } = schedule.progress
  const isDue = (dueMs !== null && dueMs <= calendarMsOf(context)) || !!pendingRuns?.length
  return {
    schedule,
    blockedReason:
      checkTargetTopic(schedule, context) ??
      (isDue
        ? outputBlockedReason(schedule, context)
        : (dependencyChecker?.blockedReason(schedule, context) ?? null)),
  }
}

function outputBlockedReason(named: NamedSchedule, context: ServiceContext): string | null {
  const { target } = named.definition
  if (target.queue !== undefined) return null
  const effect = runEffect(named, runRecord(target, named.id, PROBE_RUN), context)
  return effect === OUTPUT_FULL_REASON ? OUTPUT_FULL_REASON : null
}
