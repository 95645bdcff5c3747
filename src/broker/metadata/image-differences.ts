import type { MetadataChange, MetadataState, TopicImage } from './metadata-image.ts'

type Configured = ReadonlyMap<string, ReadonlyMap<string, string>>

/**
 * The changes that lead from one image to a later one, for those who follow a broker's image when it has missed a piece of the log:
 * what they know after them is what they would know had they been told of every event. Deletions come first, since another
 * topic may have the name by now; a topic that came and went meanwhile is not told of.
 */
export function* differencesOf(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
  for (const [id, topic] of before.topicsById)
    if (!after.topicsById.has(id)) yield { kind: 'topic-deleted', topic }
  if (before.levelsEpoch !== after.levelsEpoch) yield { kind: 'features-finalised' }
  yield* brokerDifferences(before, after)
  yield* configDifferences(before, after)
  for (const [id, topic] of after.topicsById) {
    const known = before.topicsById.get(id)
    if (known === undefined) yield { kind: 'topic-created', topic }
    else if (known !== topic) yield* topicDifferences(known, topic)
  }
  if (before.nextProducerId !== after.nextProducerId) yield { kind: 'producer-ids-allocated' }
}

function* brokerDifferences(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
  for (const [id, broker] of before.brokers)
    if (!after.brokers.has(id)) yield { kind: 'broker-unregistered', broker }
  for (const [id, broker] of after.brokers) {
    const known = before.brokers.get(id)
    if (known?.epoch !== broker.epoch) yield { kind: 'broker-registered', broker }
    else if (known.isFenced !== broker.isFenced) yield { kind: 'fencing-changed', broker }
  }
}

function* configDifferences(before: MetadataState, after: MetadataState): Generator<MetadataChange> {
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

function changedNames(before: Configured, after: Configured): string[] {
  const names = new Set([...before.keys(), ...after.keys()])
  return [...names].filter((name) => !isSameMap(before.get(name), after.get(name)))
}

function isSameMap(
  one: ReadonlyMap<string, string> = new Map(),
  other: ReadonlyMap<string, string> = new Map(),
): boolean {
  return (
    one === other || (one.size === other.size && [...one].every(([key, value]) => other.get(key) === value))
  )
}

function* topicDifferences(before: TopicImage, topic: TopicImage): Generator<MetadataChange> {
  const from = before.partitions.length
  if (topic.partitions.length > from) yield { kind: 'partitions-added', topic, from }
  if (!isSameMap(before.configs, topic.configs)) yield { kind: 'topic-configs-changed', topic }
  const pairs = before.partitions.map((partition, index) => [partition, topic.partitions[index]!] as const)
  const moved = pairs.filter(([old, now]) => String(old.replicaIds) !== String(now.replicaIds))
  if (moved.length > 0)
    yield { kind: 'replicas-changed', topics: [{ topic, partitions: moved.map(([{ index }]) => index) }] }
  const reported = pairs.filter(
    ([old, now]) =>
      old.leader !== now.leader ||
      old.leaderEpoch !== now.leaderEpoch ||
      old.minor !== now.minor ||
      String(old.isr) !== String(now.isr) ||
      String(old.voters) !== String(now.voters) ||
      String(old.learners) !== String(now.learners),
  )
  if (reported.length > 0)
    yield {
      kind: 'partitions-reported',
      topics: [{ topic, partitions: reported.map(([{ index }]) => index) }],
    }
}
