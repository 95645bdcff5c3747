import { SERVICE_CALLS_TOPICS, SERVICE_HISTORY_TOPICS } from '../extensions/service-topics-and-configs.ts'
import type { Operation, ResourceType } from '../model/security/access-control.ts'
import { AUDIT_TOPIC } from '../model/security/audit-topic.ts'

/** The prefix of the topics that hold the state of the built-in services. */
export const STATE_TOPIC_PREFIX = '__millrace_'

/** Internal topics whose records expire, and which mix the events of all users. */
export const HISTORY_TOPICS: ReadonlySet<string> = new Set([
  ...SERVICE_HISTORY_TOPICS,
  ...SERVICE_CALLS_TOPICS,
  AUDIT_TOPIC,
])

const UNDERSCORE = 0x5f

/**
 * Whether a topic holds service state, service history or the audit log. Only an ACL with its exact name
 * gives access to such a topic (ADR 46). Kafka's own internal topics are not included: monitoring tools read
 * them through `*`.
 */
export function isProtectedTopic(name: string): boolean {
  return (
    name.charCodeAt(0) === UNDERSCORE && (name.startsWith(STATE_TOPIC_PREFIX) || HISTORY_TOPICS.has(name))
  )
}

/**
 * Returns whether an operation can be allowed only by an ACL with the exact resource name, not by a wildcard
 * or prefix. This applies to protected internal topics. Describing them is exempt: it exposes no records, and
 * tools such as `millrace cluster health` depend on it.
 */
export function requiresExactAcl(operation: Operation, type: ResourceType, name: string): boolean {
  return (
    type === 'topic' && isProtectedTopic(name) && operation !== 'describe' && operation !== 'describe-configs'
  )
}
