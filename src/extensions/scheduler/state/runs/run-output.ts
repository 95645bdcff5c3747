import { WEBHOOK_CALLS_TOPIC } from '../../../../model/formats/scheduled-webhook-records.ts'
import { routeOrWait } from '../../../../state-machine/service/outbox/placeholder-routes.ts'
import { type DenialOf, SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import type {
  Effect,
  EffectRecord,
  ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import { calendarMsOf } from '../../../../state-machine/state-machine.ts'
import { deadLetterEffect, topicEffect } from '../../../jobs/state/topic-effects.ts'
import type { NamedSchedule } from '../../definition.ts'
import { scheduleOwnerPermissions } from '../../permissions.ts'
import type { ScheduleState } from '../commands.ts'
import type { DependencyChecker } from '../dag/dependency-checker.ts'
import type { StoredSchedule } from '../schedules/schedule-store.ts'
import { runDeadLetter, runRecord } from './run-record.ts'
import type { WorkerRun } from './run-store.ts'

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
 * The message for a run that is postponed because the outbox (records not yet written to their topics) is
 * full.
 */
export const OUTBOX_FULL_REASON =
  "the target partition is unavailable or too slow, and its share or the owner's share of the outbox is full"

/**
 * Returns the effect (outbox entry) that sends a run's record to its target topic or webhook, or the reason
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
  return isBlocked ? OUTBOX_FULL_REASON : effect
}

/** Returns why a schedule cannot write to its target topic or dead-letter topic, or null if it can. */
export function checkTargetTopics(
  { id, definition, owner }: NamedSchedule,
  context: ServiceContext,
): string | null {
  const { target, dead_letter: deadLetterTopic } = definition
  const record = runRecord(target, id, PROBE_RUN)
  const effect = target.topic === undefined ? null : topicEffect(target.topic, record, owner, context)
  if (typeof effect === 'string') return effect
  if (deadLetterTopic === undefined) return null
  // A dead letter always has a key.
  const routed = topicEffect(deadLetterTopic, { ...record, key: Buffer.from(id) }, owner, context)
  return typeof routed === 'string' ? routed : null
}

/**
 * Returns the effect (outbox entry) that dead-letters a permanently failed run, or null if the schedule has
 * no dead-letter topic. The record waits in the outbox while the topic is missing or access is denied.
 */
export function runDeadLetterEffect(
  { definition: { dead_letter: topic, target }, owner }: NamedSchedule,
  run: WorkerRun,
  context: ServiceContext,
): Effect | null {
  if (topic === undefined) return null
  // A failure cannot be postponed, so a full outbox gets the dead letter without its payload. The schedule
  // still has that payload.
  const record = runDeadLetter(context.isOutboxFull(owner?.name) ? {} : target, run)
  return deadLetterEffect(topic, record, owner, context)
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
    blockedReason: isDue
      ? (checkTargetTopics(schedule, context) ?? outboxBlockedReason(schedule, context))
      : (dependencyChecker?.blockedReason(schedule, context) ?? null),
  }
}

/**
 * Returns whether a schedule's new runs must wait because the outbox has no capacity for their dead letters.
 */
export function isDeadLetterOutboxFull(
  { definition, owner }: NamedSchedule,
  context: ServiceContext,
): boolean {
  return definition.dead_letter !== undefined && context.isOutboxFull(owner?.name)
}

function outboxBlockedReason(named: NamedSchedule, context: ServiceContext): string | null {
  const { target } = named.definition
  if (isDeadLetterOutboxFull(named, context)) return OUTBOX_FULL_REASON
  if (target.worker !== undefined) return null
  const effect = runEffect(named, runRecord(target, named.id, PROBE_RUN), context)
  return effect === OUTBOX_FULL_REASON ? OUTBOX_FULL_REASON : null
}
