import type { Operation, ResourceType } from '../model/access-control.ts'
import { isProtectedTopic } from '../protected-topics.ts'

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
