import { problemsOf } from '../../base/http-problem.ts'
import type { HttpAnswer, HttpRequest } from '../../base/http-route.ts'
import type { Refused } from '../../machine/answers.ts'
import { refusalTexts } from '../../machine/system/refusal-texts.ts'
import { nameFault } from './counter-name.ts'

const REFUSALS = refusalTexts('counters', 'the counter service is overloaded')

/** The answer for a problem with counters. */
export const problem = problemsOf({
  'bad-request': { status: 400, title: 'Invalid request' },
  'not-found': { status: 404, title: 'Counter or namespace settings not found' },
  'not-counted': { status: 409, title: 'Counter could not be updated' },
  'too-many-namespaces': { status: 409, title: 'Too many counter namespaces with settings' },
  'not-ready': { status: 503, title: 'Counter service unavailable' },
})

/** The answer where a machine could not be asked. */
export function refusedProblem({ refused }: Refused, advice = 'try again'): HttpAnswer {
  return problem('not-ready', `${REFUSALS[refused]}; ${advice}`)
}

/** The answer to a request whose path names no counter; null: it may be one. */
export function pathFault({ parameters: { namespace, name } }: HttpRequest): HttpAnswer | null {
  const fault = nameFault(namespace!, name)
  return fault === null ? null : problem('bad-request', fault)
}

export function notFound(namespace: string, name: string): HttpAnswer {
  return problem('not-found', `counter ${name} does not exist in namespace ${namespace}`)
}
