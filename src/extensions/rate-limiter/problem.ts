import { problemsOf } from '../../base/http-problem.ts'
import type { Refused } from '../../machine/answers.ts'
import { refusalTexts } from '../../machine/system/refusal-texts.ts'

const REFUSALS = refusalTexts('rate limits', 'the rate limiter is overloaded')

/** The reason for which the limiter could not be asked, as a sentence. */
export function refusalText({ refused }: Refused): string {
  return REFUSALS[refused]
}

/** The answer for a problem of the limiter's. */
export const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Rate limit not found' },
  'not-ready': { status: 503, title: 'Rate limiter unavailable' },
  'too-many-limits': { status: 409, title: 'Too many rate limits' },
})
