import type { Uuid } from '../../../base/uuid.ts'
import type { PartitionImage } from '../../metadata/partition-image.ts'
import { isReported } from '../../metadata/planning/replica-changes.ts'
import type { AdminPorts } from './handler-dependencies.ts'
import { partitionLeaderOf } from './reachable-brokers.ts'
import { waitForTopicReady } from './topic-mutations.ts'

/** After this time, a missing leader is an outage, which must not delay or fail requests for the other partitions. */
export const NEW_TOPIC_MS = 5_000

/** How long a Metadata response waits for first leaders. kafka-ts does not retry, and kcat times out after 5 s. */
export const FIRST_LEADERS_WAIT_MS = 3_000

/**
 * The topics that wait for their first leaders. In Kafka, a topic has leaders from its creation on, while here its
 * replicas first elect them. Some clients fail on a Metadata response from that interval, or cache it for minutes.
 */
export class NewTopics {
  readonly #ports: AdminPorts
  /** By topic ID, the monotonic time at which this broker learned of a topic. The oldest comes first. */
  readonly #createdMs = new Map<Uuid, number>()

  constructor(ports: AdminPorts) {
    this.#ports = ports
    ports.metadata.subscribe((change) => {
      if (change.kind !== 'topic-created') return
      this.#expire()
      this.#createdMs.set(change.topic.id, ports.environment.monotonicMs())
    })
  }

  /** Returns whether a topic is new, and one of its partitions has no leader yet. */
  isPending(name: string): boolean {
    if (this.#createdMs.size === 0) return false
    this.#expire()
    const topic = this.#ports.metadata.image.topics.get(name)
    if (topic === undefined || !this.#createdMs.has(topic.id)) return false
    if (topic.partitions.some((partition) => !partitionLeaderOf(this.#ports, topic, partition).hasLeader))
      return true
    this.#createdMs.delete(topic.id)
    return false
  }

  /** Waits until none of the topics is pending, or until the monotonic time `deadlineMs`. */
  async whenReady(names: readonly string[], deadlineMs: number): Promise<void> {
    const { metadata, environment } = this.#ports
    for (const name of names)
      if (this.isPending(name) && environment.monotonicMs() < deadlineMs)
        await waitForTopicReady(this.#ports, metadata.image.topics.get(name)!.id, deadlineMs)
  }

  /**
   * Waits until the leaders on other brokers have reported, or until `deadlineMs`. The metadata names a sole replica as
   * the leader before its log is open, and kafka-python does not retry a rejected write by default.
   */
  async whenServed(names: readonly string[], deadlineMs: number): Promise<void> {
    const { metadata, environment } = this.#ports
    const isServed = (partition: PartitionImage) =>
      partition.leader === metadata.image.nodeId || isReported(partition)
    for (const name of names) {
      const topic = metadata.image.topics.get(name)
      if (topic !== undefined && !topic.partitions.every(isServed) && environment.monotonicMs() < deadlineMs)
        await waitForTopicReady(this.#ports, topic.id, deadlineMs, isServed)
    }
  }

  #expire(): void {
    const nowMs = this.#ports.environment.monotonicMs()
    for (const [id, createdMs] of this.#createdMs) {
      if (nowMs - createdMs < NEW_TOPIC_MS) return
      this.#createdMs.delete(id)
    }
  }
}
