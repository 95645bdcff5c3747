import { groupBy } from '../../../base/collections.ts'
import { TimeSlice } from '../../../base/time-slice.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { WorkerContext } from '../../../state-machine/service/service-worker.ts'
import { webhookDeadLetterTopic } from '../dead-letter-topic.ts'
import type { WebhookDefinition } from '../definition.ts'
import type { Webhook } from '../state/commands.ts'
import { RUN_SHARE } from '../state/undelivered-records.ts'
import type { WebhookStore, WorkerRetention } from '../state/webhook-store.ts'
import type { PartitionProgress } from './partition-progress.ts'
import type { PartitionScanManager } from './partition-scan.ts'
import type { ProgressCommitter } from './progress-committer.ts'
import type { WebhookDispatcher } from './webhook-dispatcher.ts'

interface ExpiryDependencies extends Omit<WorkerContext<never, never>, 'submit'> {
  readonly store: WebhookStore
  readonly committer: ProgressCommitter
  readonly running: ReadonlyMap<
    string,
    { readonly dispatcher: WebhookDispatcher; readonly partitions: ReadonlyMap<string, PartitionProgress> }
  >
  /** The readers of each partition, by `partitionKey`. */
  readonly scans: ReadonlyMap<string, PartitionScanManager>
}

const CHECK_INTERVAL_MS = 5_000
/** A dead letter is counted when it is committed, and can take this long to reach its topic. */
const WRITE_DELAY_MS = 10_000
/** How long retention waits for a webhook that cannot write dead letters, so that an operator can repair it. */
const BLOCKED_MS_MAX = 24 * 3_600_000

/**
 * Moves a webhook's undelivered records to its dead-letter topic before retention deletes them. Also notices when
 * the dead letters have been handled.
 */
export class RecordExpiry implements WorkerRetention {
  readonly #dependencies: ExpiryDependencies
  readonly #task: PeriodicTask
  /** The monotonic time since which a webhook cannot write dead letters. */
  #blockedSinceMs = new Map<string, number>()

  constructor(dependencies: ExpiryDependencies) {
    this.#dependencies = dependencies
    this.#task = new PeriodicTask(dependencies.environment, CHECK_INTERVAL_MS, () => {
      this.#trackBlocked()
      return this.#releaseHandled()
    }).start()
  }

  close(): void {
    this.#task.close()
  }

  deadLetterBytesMax(): number {
    return this.#dependencies.lookups.deadLetterTopics?.bytesMax() ?? Number.POSITIVE_INFINITY
  }

  neededFrom(source: PartitionId): number {
    // A webhook has no cursor in a partition that is newer than the webhook, until it reads a record there.
    const scans = this.#dependencies.scans.get(partitionKey(source))
    return scans === undefined || scans.sharedScan.isIdle ? Number.POSITIVE_INFINITY : scans.committedOffset
  }

  isBlocked(id: string): boolean {
    const { store, committer } = this.#dependencies
    return store.denied.has(id) || committer.isWaitingForTopic(id)
  }

  #trackBlocked(): void {
    const { environment, running } = this.#dependencies
    const blocked = [...running.keys()].filter((id) => this.isBlocked(id))
    const nowMs = environment.monotonicMs()
    this.#blockedSinceMs = new Map(blocked.map((id) => [id, this.#blockedSinceMs.get(id) ?? nowMs]))
  }

  expire(source: PartitionId, offset: number): void {
    // The state machine calls this while it decides a command.
    this.#dependencies.environment.defer(() => this.#expire(partitionKey(source), offset))
  }

  #expire(key: string, offset: number): void {
    const { environment, running, sourceTopics, store } = this.#dependencies
    if (this.#task.isClosed) return
    const nowMs = environment.monotonicMs()
    const behind: PartitionProgress[] = []
    for (const [id, { dispatcher, partitions }] of running) {
      const isAbandoned = nowMs - (this.#blockedSinceMs.get(id) ?? nowMs) >= BLOCKED_MS_MAX
      if (store.denied.has(id) && !isAbandoned) continue
      for (const name of [key, ...(store.get(id)?.replays ?? [])]) {
        const progress = partitions.get(name)
        if (progress === undefined || partitionKey(progress.source) !== key) continue
        // These records are dead letters already.
        const topics = deadLetterTopicsOf(dispatcher.webhook.definition)
        if (topics.some((topic) => sourceTopics.find(topic)?.topicId === progress.source.topicId)) continue
        if (isAbandoned) progress.abandonedOffset = offset
        dispatcher.expire(progress, offset)
        if (!progress.isExpiring && progress.position < endOf(progress, offset)) behind.push(progress)
      }
    }
    this.#pass(behind, key, offset)
  }

  /** Moves webhooks past the expired records that they have not read. One that lacks a permission misses them. */
  #pass(behind: readonly PartitionProgress[], key: string, offset: number): void {
    const { committer, scans, store } = this.#dependencies
    const readers: PartitionProgress[] = []
    for (const progress of behind)
      if (store.denied.has(progress.dispatcher.id)) {
        committer.recordMissed(progress, progress.position, endOf(progress, offset))
        progress.skipTo(endOf(progress, offset))
      } else readers.push(progress)
    for (const [end, group] of groupBy(readers, (progress) => endOf(progress, offset)))
      scans.get(key)?.readExpired(group, end)
  }

  /** Stops counting the dead letters that are older than the oldest pending one of their webhook. */
  async #releaseHandled(): Promise<void> {
    const { committer, environment, lookups, store } = this.#dependencies
    const timeSlice = new TimeSlice(environment)
    const startMs = environment.wallMs()
    const webhooks: Webhook[] = Array.from(store.entries(), ([, { webhook }]) => webhook)
    for (const webhook of webhooks) {
      if (timeSlice.isExpired) await timeSlice.next()
      if (store.deadLetterUsage(webhook) < RUN_SHARE) continue
      const agesMs = await Promise.all(
        [...new Set(deadLetterTopicsOf(webhook.definition))].map((topic) =>
          lookups.deadLetterTopics?.pendingAgeMs(topic, webhook.id),
        ),
      )
      if (this.#task.isClosed) return
      const ageMs = Math.max(...agesMs.map((ms) => ms ?? Number.POSITIVE_INFINITY))
      const handledBeforeMs = startMs - ageMs - WRITE_DELAY_MS
      if (webhook.deadLetterRuns?.some(([, lastMs]) => lastMs < handledBeforeMs))
        committer.releaseDeadLetters(webhook, handledBeforeMs)
    }
  }
}

/** Returns where the expired records end for a partition or a replay. */
function endOf({ endOffset }: PartitionProgress, expiredOffset: number): number {
  return Math.min(endOffset ?? expiredOffset, expiredOffset)
}

function deadLetterTopicsOf(definition: WebhookDefinition): string[] {
  return definition.topics.map((topic) => webhookDeadLetterTopic(definition, topic))
}
