import type { MetadataChange, MetadataState, TopicImage } from './metadata-image.ts'

type ConfigsByName = ReadonlyMap<string, ReadonlyMap<string, string>>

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
  for (const broker of changedNames(before.configuredBrokers, after.configuredBrokers))
    yield { kind: 'broker-configs-changed', broker }
  for (const group of changedNames(before.configuredGroups, after.configuredGroups))
    yield { kind: 'group-configs-changed', group }
  for (const subscription of changedNames(before.clientMetrics, after.clientMetrics))
    yield { kind: 'client-metrics-changed', subscription }
  for (const entity of changedNames(before.clientQuotas, after.clientQuotas))
    yield { kind: 'client-quotas-changed', entity }
  for (const entry of changedNames(before.access, after.access)) yield { kind: 'access-changed', entry }
}

function changedNames(before: ConfigsByName, after: ConfigsByName): string[] {
  const names = new Set([...before.keys(), ...after.keys()])
  return [...names].filter((name) => !isSameMap(before.get(name), after.get(name)))
}

function isSameMap(
  a: ReadonlyMap<string, string> = new Map(),
  b: ReadonlyMap<string, string> = new Map(),
): boolean {
  return a === b || (a.size === b.size && [...a].every(([key, value]) => b.get(key) === value))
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
