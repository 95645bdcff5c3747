import type { Caller, Operation, ResourceType } from '../../base/access.ts'

/** A client, as far as it is known when something is noted of it. */
export interface Actor extends Caller {
  /** The listener that it came by, where there are several of a kind. */
  readonly listenerName?: string
}

/** Somebody has said who they are, or tried to. */
interface LoginEvent {
  readonly event: 'login'
  readonly allowed: boolean
  readonly mechanism: string
  readonly reason?: string
}

/** Something that somebody did or was refused. */
export type AuditEvent =
  | LoginEvent
  /** Access to a resource. With `sample_rate` N, one in N such events is recorded. */
  | {
      readonly event: 'access'
      readonly allowed: boolean
      readonly operation: Operation
      readonly type: ResourceType
      readonly name: string
      readonly sample_rate?: number
    }
  /** A request that changes topics, configs, rules, users and the like, and the names of the errors in its answer. */
  | {
      readonly event: 'change'
      readonly allowed: boolean
      readonly api: string
      readonly names: readonly string[]
      readonly errors?: readonly string[]
    }

/** Names and users are cut to this length. */
const TEXT_LENGTH_MAX = 256
/** Stands for names that were too many. No topic, nor anything of ours, can have it. */
const MANY = '(others)'

/** More names of one change are only counted. */
const NAMES_MAX = 100

/** The beginning of a text that a client has chosen. */
export function shortened(text: string): string {
  return text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text
}

/** The names of a change as a record has them. */
export function shownNames(names: readonly string[]): readonly string[] {
  const shown = names.slice(0, NAMES_MAX).map(shortened)
  return names.length > NAMES_MAX ? [...shown, `and ${names.length - NAMES_MAX} more`] : shown
}

/** The same event without what it was about. */
export function withoutNames(event: AuditEvent): AuditEvent {
  if ('name' in event) return { ...event, name: MANY }
  return 'names' in event ? { ...event, names: [MANY] } : event
}

/** The fields of a record about who did what. */
export function fieldsOf(
  { principal, clientHost: host, listenerName: listener }: Actor,
  event: AuditEvent,
): object {
  const who = { user: shortened(principal.name), host, ...(listener !== undefined && { listener }) }
  if ('name' in event) return { ...who, ...event, name: shortened(event.name) }
  if ('reason' in event) return { ...who, ...event, reason: shortened(event.reason) }
  return { ...who, ...event }
}
