import type { Uuid } from '../../../../base/uuid.ts'
import { RUNS_TOPIC } from '../../../../model/formats/runs-topic.ts'
import { SERVICE_ACTOR } from '../../../../state-machine/service/service-access.ts'
import type { EffectRecord, ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import { runJson } from '../../run-json.ts'
import type { RunHistoryEvent, ScheduledRun, SchedulerDecision } from '../commands.ts'
import { cancelRun } from './overlap-policy.ts'
import { isActiveRun, type RunStore } from './run-store.ts'

/**
 * A placeholder partition under which history records wait in the outbox until the `__runs` topic is created.
 */
const HISTORY_PLACEHOLDER = { topicId: 'millrace-history' as Uuid, partition: 0 }

/**
 * Writes a record to the `__runs` topic for every state change of a run, atomically with that change. Until
 * the topic exists, all records wait in one outbox queue, which preserves their order.
 */
export class RunHistory {
  readonly #runStore: RunStore
  readonly #formatTime: (ms: number) => string
  #isWaitingForTopic = false
  /** The number of runs that have failed permanently since this broker became the leader. */
  failedCount = 0

  constructor(runStore: RunStore, formatTime: (ms: number) => string) {
    this.#runStore = runStore
    this.#formatTime = formatTime
  }

  apply({ isWaitingForTopic }: RunHistoryEvent): void {
    this.#isWaitingForTopic = isWaitingForTopic
  }

  checkpoint(): RunHistoryEvent {
    return { kind: 'history', isWaitingForTopic: this.#isWaitingForTopic }
  }

  /** Returns `decision` with a history record added for each run whose state it changes. */
  recordTransitions(decision: SchedulerDecision, context: ServiceContext): SchedulerDecision {
    const runs: ScheduledRun[] = []
    for (const event of decision.events)
      if (event.kind === 'run-updated') {
        // A run that is repeated after a clock correction has the same ID, so the fire time is compared too.
        const previous = this.#runStore.runBefore(event)
        if (previous?.state !== event.run.state || previous.firedMs !== event.run.firedMs) runs.push(event)
      } else if (event.kind === 'schedule-deleted')
        for (const run of this.#runStore.runsOf(event.id).filter(isActiveRun))
          runs.push({ schedule: event.id, run: cancelRun(run, context.wallMs) })
    return this.recordRuns(runs, decision, context)
  }

  /** Returns `decision` with a history record added for each of `runs`. */
  recordRuns(
    runs: readonly ScheduledRun[],
    decision: SchedulerDecision,
    context: ServiceContext,
  ): SchedulerDecision {
    if (runs.length === 0) return decision
    for (const { run } of runs) if (run.state === 'failed') this.failedCount++
    const records = runs.map((run) => historyRecord(run, this.#formatTime))
    const route = this.#isWaitingForTopic
      ? 'no-topic'
      : context.routeOf(RUNS_TOPIC, records[0]!, SERVICE_ACTOR)
    const hasTopic = typeof route === 'object'
    const { events, effects = [] } = decision
    return {
      ...decision,
      events:
        hasTopic || this.#isWaitingForTopic
          ? events
          : [...events, { kind: 'history', isWaitingForTopic: true }],
      effects: [...effects, { target: hasTopic ? route : HISTORY_PLACEHOLDER, records }],
    }
  }

  /**
   * Stops using the placeholder topic once all history records that waited under it have been rerouted to
   * `__runs`.
   */
  onTopicDeleted(topicId: Uuid): readonly RunHistoryEvent[] {
    return topicId === HISTORY_PLACEHOLDER.topicId ? [{ kind: 'history', isWaitingForTopic: false }] : []
  }
}

function historyRecord(scheduled: ScheduledRun, formatTime: (ms: number) => string): EffectRecord {
  const value = JSON.stringify(runJson(scheduled, formatTime))
  return { key: Buffer.from(scheduled.run.id), value: Buffer.from(value) }
}

/**
 * Returns whether a scheduler record belongs to the run history topic. All other scheduler records have
 * headers.
 */
export function isRunHistoryRecord({ headers }: EffectRecord): boolean {
  return headers === undefined
}
