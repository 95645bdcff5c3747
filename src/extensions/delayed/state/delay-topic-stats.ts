import { getOrCreate } from '../../../base/collections.ts'
import type { ServiceSample } from '../../../state-machine/service/status/service-metric.ts'
import { DELAYED_COMPLETED_METRIC, DELAYED_LATENESS_METRIC, DELAYED_PENDING_METRIC } from '../metrics.ts'
import type { DelayQueue } from './delay-queue.ts'

/** The reason why a delayed record is no longer pending. */
export type DelayedOutcome = 'delivered' | 'dead-lettered' | 'cancelled' | 'replaced' | 'deleted'

/** The outcome counts and total delivery lateness of one delay topic. */
interface TopicCounters {
  readonly outcomes: Map<DelayedOutcome, number>
  latenessMs: number
}

/** Counts record outcomes and delivery lateness per delay topic, for metrics. Not persisted. */
export class DelayTopicStats {
  readonly #countersByTopic = new Map<string, TopicCounters>()

  recordOutcome(topic: string, outcome: DelayedOutcome, count = 1): void {
    const { outcomes } = this.#getOrCreate(topic)
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + count)
  }

  recordLateness(topic: string, ms: number): void {
    this.#getOrCreate(topic).latenessMs += ms
  }

  /** Drops the counters of a deleted topic. */
  deleteTopic(topic: string): void {
    this.#countersByTopic.delete(topic)
  }

  #getOrCreate(topic: string): TopicCounters {
    return getOrCreate(this.#countersByTopic, topic, () => ({ outcomes: new Map(), latenessMs: 0 }))
  }

  *samples(metric: string, queues: Iterable<DelayQueue>): Iterable<ServiceSample> {
    if (metric === DELAYED_PENDING_METRIC) {
      const counts = new Map<string, number>()
      for (const { topic, count } of queues) counts.set(topic, (counts.get(topic) ?? 0) + count)
      for (const [topic, value] of counts) yield { labels: { topic }, value }
      return
    }
    for (const [topic, { outcomes, latenessMs }] of this.#countersByTopic) {
      if (metric === DELAYED_LATENESS_METRIC) yield { labels: { topic }, value: latenessMs / 1_000 }
      if (metric === DELAYED_COMPLETED_METRIC)
        for (const [outcome, value] of outcomes) yield { labels: { topic, outcome }, value }
    }
  }
}
