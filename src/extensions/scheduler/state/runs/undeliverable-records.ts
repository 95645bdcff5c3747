import {
  RUN_MESSAGES_TOPIC,
  RUNS_TOPIC,
  WEBHOOK_CALLS_TOPIC,
} from '../../../../model/formats/service-records.ts'
import { routeOrCreateTopic } from '../../../../state-machine/service/output-buffer/placeholder-routes.ts'
import { SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import {
  type EffectRecord,
  NO_CHANGE,
  type ServiceContext,
} from '../../../../state-machine/service/service-machine.ts'
import { isRunMessage } from '../../../jobs/run-messages.ts'
import { topicEffect } from '../../../jobs/state/topic-effects.ts'
import type { SchedulerDecision } from '../commands.ts'
import type { SchedulerStores } from '../scheduler-stores.ts'
import { isRunHistoryRecord } from './run-history.ts'
import { isWebhookCall, parseRunRecord } from './run-record.ts'
import { INITIAL_WORK_STATE, type QueueRun, scheduleIdOfRun } from './run-store.ts'

/**
 * Handles a scheduler record whose topic was deleted before the record was written. Reroutes the record if a
 * topic with that name exists now. Otherwise it creates an internal topic, or fails the run.
 */
export function handleUndeliverableRecord(
  record: EffectRecord,
  stores: SchedulerStores,
  context: ServiceContext,
): SchedulerDecision {
  if (isRunHistoryRecord(record)) return routeOrCreateTopic(RUNS_TOPIC, record, SERVICE_ACTOR, context)
  if (isWebhookCall(record)) return routeOrCreateTopic(WEBHOOK_CALLS_TOPIC, record, SERVICE_ACTOR, context)
  if (isRunMessage(record)) return routeOrCreateTopic(RUN_MESSAGES_TOPIC, record, SERVICE_ACTOR, context)
  const run = parseRunRecord(record)
  const schedule = scheduleIdOfRun(run.id)
  const stored = stores.schedules.get(schedule)
  const topic = stored?.definition.target.topic
  const effect =
    topic === undefined ? 'the target topic was deleted' : topicEffect(topic, record, stored?.owner, context)
  if (typeof effect === 'object') return { events: [], effects: [effect] }
  const error = `failed to write the schedule run's record: ${effect}`
  const work = { ...INITIAL_WORK_STATE, attempt: 1, endedMs: context.wallMs, error }
  // Dependent schedules already treat this run as finished, and are not notified again.
  const failed: QueueRun = { ...stores.runs.get(run.id), ...run, state: 'failed', work }
  if (stored === undefined) return stores.history.recordRuns([{ schedule, run: failed }], NO_CHANGE, context)
  return stores.history.recordTransitions(
    { events: [{ kind: 'run-updated', schedule, run: failed }] },
    context,
  )
}
