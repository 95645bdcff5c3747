import { ClientError } from '../../../kafka-client/client-error.ts'
import type { PermissionCheck } from '../../../model/security/permissions.ts'

/** A finding that is reported as a value: something that a link does not copy. An error blocks a planned promotion, and a warning does not. */
export interface LinkProblem {
  readonly severity: 'error' | 'warning'
  readonly type: 'link' | 'topic' | 'group'
  /** The name of the link, local topic or group. */
  readonly name: string
  readonly message: string
}

/** The exception that ends an operation on a link. `type` is the RFC 9457 problem type of the HTTP response. */
export class LinkError extends Error {
  override readonly name = 'LinkError'
  readonly type: 'bad-request' | 'not-found' | 'already-exists' | 'conflict' | 'unavailable'

  constructor(type: LinkError['type'], message: string) {
    super(message)
    this.type = type
  }
}

/** Returns an error that a source or the local metadata has caused, and throws any other. */
export function failureOf(error: unknown): ClientError | LinkError {
  if (error instanceof ClientError || error instanceof LinkError) return error
  throw error
}

const TEXT_LENGTH_MAX = 600
const REPORTED_PROBLEMS_MAX = 100

/** Makes text that may come from a source safe for logs and terminals. */
export function sanitize(text: string): string {
  return text.slice(0, TEXT_LENGTH_MAX).replace(/\p{C}/gu, '?')
}

export function errorProblem(type: LinkProblem['type'], name: string, message: string): LinkProblem {
  return { severity: 'error', type, name: sanitize(name), message: sanitize(message) }
}

export function isError({ severity }: LinkProblem): boolean {
  return severity === 'error'
}

export function warningProblem(type: LinkProblem['type'], name: string, message: string): LinkProblem {
  return { ...errorProblem(type, name, message), severity: 'warning' }
}

/** Formats the first few problems as part of an error message. */
export function formatProblems(problems: readonly LinkProblem[]): string {
  const listed = problems
    .slice(0, 3)
    .map(({ type, name, message }) => (type === 'link' ? message : `${type} ${name}: ${message}`))
  const moreCount = problems.length - listed.length
  return listed.join('; ') + (moreCount > 0 ? `; and ${moreCount} more` : '')
}

/** Returns at most `count` problems, errors first. The last one reports any that are omitted. */
export function worstOf(
  problems: readonly LinkProblem[],
  count = REPORTED_PROBLEMS_MAX,
): readonly LinkProblem[] {
  const sorted = [...problems.filter(isError), ...problems.filter((problem) => !isError(problem))]
  if (sorted.length <= count) return sorted
  const message = `${sorted.length - count + 1} more problems are not listed`
  return [...sorted.slice(0, count - 1), { ...sorted[count - 1]!, type: 'link', name: '', message }]
}

/** Converts the result of `submitEach` for `topics` to problems. */
export function topicErrors(
  topics: readonly { readonly name: string }[],
  errors: readonly (string | null)[],
): LinkProblem[] {
  return errors.flatMap((error, index) =>
    error === null ? [] : errorProblem('topic', topics[index]!.name, error),
  )
}

/** Hides the names of the topics and groups that a client may not describe. */
export function visibleProblems(problems: readonly LinkProblem[], isVisible: PermissionCheck): LinkProblem[] {
  const visible = problems.filter(({ type, name }) => type === 'link' || isVisible('describe', type, name))
  if (visible.length === problems.length) return visible
  const create = problems.some((problem) => isError(problem) && !visible.includes(problem))
    ? errorProblem
    : warningProblem
  return [...visible, create('link', '', 'some topics or groups that you may not describe have problems')]
}
