import type { Operation, ResourceType } from '../../base/access.ts'
import { isProtectedTopic } from '../../protocol/protected-topics.ts'

/**
 * Whether only a rule with the resource's exact name can allow an operation, and no wildcard or prefix. Describing a
 * protected topic shows none of its records, and tools such as `millrace cluster health` depend on it.
 */
export function needsExactName(operation: Operation, type: ResourceType, name: string): boolean {
  return (
    type === 'topic' && isProtectedTopic(name) && operation !== 'describe' && operation !== 'describe-configs'
  )
}
