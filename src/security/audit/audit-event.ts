import type { Caller, Operation, ResourceType } from '../../model/security/access-control.ts'

/** The client that an audit event is attributed to. */
export interface AuditActor extends Caller {
  /** The listener that the client connected to, if there are several of the same kind. */
  readonly listenerName?: string
  /** Replaces `listenerName` for a Kafka request that the broker runs for a client of another listener. */
  readonly originListener?: string
}

/** A successful or failed authentication attempt. */
interface LoginEvent {
  readonly event: 'login'
  readonly allowed: boolean
  readonly mechanism: string
  readonly reason?: string
}

/** An event in the audit log: a login, an authorization decision or an administrative change. */
export type AuditEvent =
  | LoginEvent
  /** An audit event for access to a resource. With `sample_rate` N, one in N such events is recorded. */
  | {
      readonly event: 'access'
      readonly allowed: boolean
      readonly operation: Operation
      readonly type: ResourceType
      readonly name: string
      readonly sample_rate?: number
    }
  /**
   * An audit event for a request that changes topics, configs, ACLs, users or similar. `errors` lists the
   * error names in its response.
   */
  | {
      readonly event: 'change'
      readonly allowed: boolean
      readonly api: string
      readonly names: readonly string[]
      readonly errors?: readonly string[]
    }

/** Resource and user names in audit records are truncated to this length. */
const TEXT_LENGTH_MAX = 256
/**
 * The placeholder for resource names that were omitted because there were too many. It is not a valid name
 * for a topic or a service resource.
 */
const OMITTED_NAMES = '(others)'

/** The maximum number of resource names listed in one change event. Further names are only counted. */
const NAMES_MAX = 100

/** Truncates a client-supplied string to the maximum length allowed in audit records. */
export function truncateAuditText(text: string): string {
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text
}

/**
 * Limits the number and length of the resource names in an audit record, and appends a count of the omitted
 * names.
 */
export function truncateAuditNames(names: readonly string[]): readonly string[] {
  const included = names.slice(0, NAMES_MAX).map(truncateAuditText)
  return names.length > NAMES_MAX ? [...included, `and ${names.length - NAMES_MAX} more`] : included
}

/** Returns the event with its resource names replaced by a placeholder. */
export function withoutNames(event: AuditEvent): AuditEvent {
  if ('name' in event) return { ...event, name: OMITTED_NAMES }
  return 'names' in event ? { ...event, names: [OMITTED_NAMES] } : event
}

/** Returns the JSON fields of an audit record for an actor and an event. */
export function auditFieldsOf(
  { principal, clientHost: host, listenerName, originListener: listener = listenerName }: AuditActor,
  event: AuditEvent,
): object {
  const actorFields = {
    user: truncateAuditText(principal.name),
    host,
    ...(listener !== undefined && { listener }),
  }
  if ('name' in event) return { ...actorFields, ...event, name: truncateAuditText(event.name) }
  if ('reason' in event) return { ...actorFields, ...event, reason: truncateAuditText(event.reason) }
  return { ...actorFields, ...event }
}
