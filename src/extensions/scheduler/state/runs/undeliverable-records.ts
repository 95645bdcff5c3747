import { RUNS_TOPIC } from '../../../../model/formats/runs-topic.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../../model/formats/scheduled-webhook-records.ts'
import { type Actor, SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import {
  type Effect,
  type EffectRecord,
  NO_CHANGE,
  type ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import { queueOfDeadLetter } from '../../../jobs/state/job-dead-letters.ts'
import type { QueueStore } from '../../../jobs/state/queue-store.ts'
import type { ScheduleStore } from '../schedules/schedule-store.ts'
import type { SchedulerDecision } from '../state-transition-result.ts'
import { isRunHistoryRecord, type RunHistory } from './run-history.ts'
import { runDeadLetterEffect, topicEffect } from './run-output.ts'
import { isDeadLetter, isWebhookCall, parseRunRecord } from './run-record.ts'
import { INITIAL_WORK_STATE, type RunStore, scheduleIdOfRun, type WorkerRun } from './run-store.ts'

/** The scheduler state needed to handle a record that could not be written. */
interface SchedulerStores {
  readonly schedules: ScheduleStore
  readonly runs: RunStore
  readonly queues: QueueStore
  readonly history: RunHistory
}

/**
 * Handles a scheduler record whose topic was deleted before the record was written. Reroutes the record if a
 * topic with that name exists now. Otherwise it creates an internal or dead-letter topic, or fails the run.
 */
export function handleUndeliverableRecord(
  { records }: Effect,
  stores: SchedulerStores,
  context: ServiceContext,
): SchedulerDecision {
  const record = records[0]!
  if (isRunHistoryRecord(record)) return routeOrCreateTopic(RUNS_TOPIC, record, SERVICE_ACTOR, context)
  if (isWebhookCall(record)) return routeOrCreateTopic(WEBHOOK_CALLS_TOPIC, record, SERVICE_ACTOR, context)
  const queue = queueOfDeadLetter(record)
  if (queue !== undefined) {
    const { settings, owner } = stores.queues.get(queue)?.stored ?? {}
    return rerouteDeadLetter(settings?.dead_letter, record, owner, context)
  }
  const run = parseRunRecord(record)
  const schedule = scheduleIdOfRun(run.id)
  const stored = stores.schedules.get(schedule)
  const { target, dead_letter: deadLetterTopic } = stored?.definition ?? { target: {} }
  if (isDeadLetter(record)) return rerouteDeadLetter(deadLetterTopic, record, stored?.owner, context)
  const effect =
    target.topic === undefined
      ? 'the target topic was deleted'
      : topicEffect(target.topic, record, stored?.owner, context)
  if (typeof effect === 'object') return { events: [], effects: [effect] }
  const error = `failed to write the schedule run's record: ${effect}`
  const work = { ...INITIAL_WORK_STATE, attempt: 1, endedMs: context.wallMs, error }
  // Dependent schedules already treat this run as finished, and are not notified again.
  const failed: WorkerRun = { ...stores.runs.get(run.id), ...run, state: 'failed', work }
  if (stored === undefined) return stores.history.recordRuns([{ schedule, run: failed }], NO_CHANGE, context)
  const deadLetter = runDeadLetterEffect(stored, failed, context)
  const decision: SchedulerDecision = {
    events: [{ kind: 'run-updated', schedule, run: failed }],
    effects: deadLetter === null ? [] : [deadLetter],
  }
  return stores.history.recordTransitions(decision, context)
}

/** Discards a dead letter only if a client has deleted its schedule or queue, or removed `dead_letter`. */
function rerouteDeadLetter(
  topic: string | undefined,
  record: EffectRecord,
  owner: Actor,
  context: ServiceContext,
): SchedulerDecision {
  return topic === undefined ? NO_CHANGE : routeOrCreateTopic(topic, record, owner, context)
}

/** Routes a record to a topic, or requests the topic's creation if it does not exist. */
function routeOrCreateTopic(
  topic: string,
  record: EffectRecord,
  actor: Actor,
  context: ServiceContext,
): SchedulerDecision {
  const target = context.routeOf(topic, record, actor)
  const user = actor === SERVICE_ACTOR ? undefined : actor?.name
  return typeof target === 'object'
    ? { events: [], effects: [{ target, records: [record], user }] }
    : { events: [], missingTopic: { name: topic, actor } }
}
