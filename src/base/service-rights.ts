import { CLUSTER_NAME } from './access.ts'
import { autoCreatedTopicRights } from './owner.ts'
import { lackingOf, type May, type Right } from './rights.ts'

/** The dead-letter topic of a delay topic. */
export function delayDeadLetterTopic(delayTopic: string): string {
  return `${delayTopic}.dlq`
}

/** The permissions that the owner of `delayed.target` needs. `target` is null if the config was removed. */
export function delayTopicRights(topic: string, target: string | null): readonly Right[] {
  return [
    { operation: 'read', type: 'topic', name: topic },
    ...(target === null ? [] : [{ operation: 'write', type: 'topic', name: target } as const]),
    ...autoCreatedTopicRights(delayDeadLetterTopic(topic)),
  ]
}

/** The permissions that the owner of `counter.enable` needs. Counters reveal the keys and values of the topic's records. */
export function countedTopicRights(topic: string): readonly Right[] {
  return [
    { operation: 'read', type: 'topic', name: topic },
    { operation: 'write', type: 'counter', name: topic },
  ]
}

/**
 * Returns the first permission of a definition that a principal lacks, or null. As in Kafka, `create` on a topic is not needed
 * if the topic exists or the principal has `create` on the cluster. `maySilently` must not write to the audit log.
 */
export function missingRight(
  rights: readonly Right[],
  hasTopic: (name: string) => boolean,
  may: May,
  maySilently: May = may,
): Right | null {
  const isWaived = ({ operation, type, name }: Right): boolean =>
    operation === 'create' &&
    type === 'topic' &&
    (hasTopic(name) || maySilently('create', 'cluster', CLUSTER_NAME))
  return lackingOf(
    may,
    rights.filter((right) => !isWaived(right)),
  )
}

/**
 * Returns why a definition cannot write to one of its topics, or null. A service holds no lock and its records are not validated,
 * so it must not write to a topic that has `fence.required`.
 */
export function fencedTargetError(
  rights: readonly Right[],
  requiresFence: (topic: string) => boolean,
): string | null {
  const fenced = rights.find(
    ({ operation, type, name }) => operation === 'write' && type === 'topic' && requiresFence(name),
  )
  if (fenced === undefined) return null
  return `topic ${fenced.name} has fence.required, and built-in services write without a fencing token: use another topic, or replace that config with fence.enable`
}
