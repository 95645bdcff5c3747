import { isSameMap } from '../../base/collections.ts'
import { NON_TOPIC_RESOURCES } from './metadata-event.ts'
import type { MetadataChange, MetadataState, TopicImage } from './metadata-image.ts'

/**
 * Yields the changes between two metadata images, for subscribers of an image that skipped part of the log.
 * Subscribers end up in the same state as if they had seen every event. Deletions come first, because a new
 * topic may reuse a name. A topic that was created and deleted in between is not reported.
 */
export function* diffImages(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
  for (const [id, topic] of before.topicsById)
    if (!after.topicsById.has(id)) yield { kind: 'topic-deleted', topic }
  if (before.levelsEpoch !== after.levelsEpoch) yield { kind: 'features-finalized' }
  yield* diffBrokers(before, after)
  yield* diffConfigs(before, after)
  for (const [id, topic] of after.topicsById) {
    const previous = before.topicsById.get(id)
    if (previous === undefined) yield { kind: 'topic-created', topic }
    else if (previous !== topic) yield* diffTopic(previous, topic)
  }
  if (before.nextProducerId !== after.nextProducerId) yield { kind: 'producer-ids-allocated' }
}

function* diffBrokers(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
  for (const [id, broker] of before.brokers)
    if (!after.brokers.has(id)) yield { kind: 'broker-unregistered', broker }
  for (const [id, broker] of after.brokers) {
    const previous = before.brokers.get(id)
    if (previous?.epoch !== broker.epoch) yield { kind: 'broker-registered', broker }
    else if (previous.isFenced !== broker.isFenced) yield { kind: 'fencing-changed', broker }
  }
}

function* diffConfigs(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
  for (const resource of NON_TOPIC_RESOURCES)
    for (const name of new Set([...before.configs[resource].keys(), ...after.configs[resource].keys()]))
      if (!isSameMap(before.configsOf(resource, name), after.configsOf(resource, name)))
        yield { kind: `${resource}-configs-changed`, name }
}

function* diffTopic(before: TopicImage, topic: TopicImage): Generator<MetadataChange> {
  const from = before.partitions.length
  if (topic.partitions.length > from) yield { kind: 'partitions-added', topic, from }
  if (!isSameMap(before.configs, topic.configs)) yield { kind: 'topic-configs-changed', topic }
  const pairs = before.partitions.map((partition, index) => [partition, topic.partitions[index]!] as const)
  const moved = pairs.filter(([old, current]) => String(old.replicaIds) !== String(current.replicaIds))
  if (moved.length > 0)
    yield { kind: 'replicas-changed', topics: [{ topic, partitions: moved.map(([{ index }]) => index) }] }
  const reported = pairs.filter(
    ([old, current]) =>
      old.leader !== current.leader ||
      old.leaderEpoch !== current.leaderEpoch ||
      old.minor !== current.minor ||
      String(old.isr) !== String(current.isr) ||
      String(old.voters) !== String(current.voters) ||
      String(old.learners) !== String(current.learners),
  )
  if (reported.length > 0)
    yield {
      kind: 'partitions-reported',
      topics: [{ topic, partitions: reported.map(([{ index }]) => index) }],
    }
}
