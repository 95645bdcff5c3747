import type { Problem } from './generated/paths.ts'
import { nameError } from './package-copies.ts'

/** Thrown for any response that is not 2xx. Carries the RFC 9457 problem details. */
export class HttpProblemError extends Error {
  static {
    nameError(HttpProblemError, 'HttpProblemError')
  }
  /** The problem type, such as `urn:millrace:problem:not-found`. */
  readonly type: string
  readonly title: string
  readonly status: number
  readonly detail: string
  /**
   * The full problem body, including extra fields such as `retry_after_ms` for a rejected rate limit check.
   */
  readonly problem: Problem
  readonly response: Response

  constructor(problem: Problem, response: Response) {
    super(`${problem.title}: ${problem.detail}`)
    this.type = problem.type
    this.title = problem.title
    this.status = problem.status
    this.detail = problem.detail
    this.problem = problem
    this.response = response
  }
}
