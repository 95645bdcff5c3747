import { truncateAuditText } from '../audit/audit-event.ts'

/**
 * Checks whether a user exists. For logging only: the result must not be revealed to unauthenticated clients.
 */
export interface UserNames {
  has(user: string): boolean
}

/** Logged instead of an unknown user name, which may be a password or key entered in the wrong field. */
const UNKNOWN = '(unknown)'
/**
 * Characters that could be used to forge log lines: control characters, bidirectional marks and line
 * separators.
 */
const UNPRINTABLE = /[\p{C}\p{Zl}\p{Zp}]/gu

/** Returns the user name of a failed login in a form that is safe to log, or undefined if `name` is null. */
export function loggableUserName(name: string | null, users: UserNames): string | undefined {
  if (name === null) return undefined
  return users.has(name) ? truncateAuditText(name.replace(UNPRINTABLE, '\uFFFD')) : UNKNOWN
}
