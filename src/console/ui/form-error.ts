import { HttpProblemError } from '../../../sdk/javascript/src/client.ts'
import { errorMessage } from '../lib/api.ts'
import { CHANGED_MESSAGE } from '../lib/versions.ts'

/** The wording of the API's schema validation, and its replacement. */
const RULES = [
  [/^must match pattern ".*" \((.*)\)$/, 'is not valid. $1'],
  [/^must match pattern .*/, 'is not valid'],
  ['must be >=', 'must be at least'],
  ['must be <=', 'must be at most'],
  ['must NOT have', 'must not have'],
  [/of type integer.*/, 'a whole number'],
  [/of type number.*/, 'a number'],
] as const

/**
 * Returns the text for a rejected form, with field labels instead of API names. If the error is about one
 * field, moves the focus to that field.
 */
export function reportFormError(error: unknown, form: HTMLFormElement): string {
  if (!(error instanceof HttpProblemError)) return errorMessage(error)
  if (error.detail.startsWith('If-None-Match failed'))
    return 'This name is already in use. Choose another name.'
  if (error.status === 412) return CHANGED_MESSAGE
  if (error.status < 500 && error.type.includes('idempotency-key'))
    return 'An earlier attempt may have made this change. Cancel, and check before you try again.'
  const [, path, rule] = /^(?:the request body at )?([\w./]+) (must .*)/s.exec(error.detail) ?? []
  if (path === undefined) return errorMessage(error)
  const names = path.split(/[./]/).filter((name) => !/^\d+$/.test(name))
  const control = form.querySelector<HTMLInputElement>(`[data-field="${names.join('.')}"]`)
  control?.closest('details')?.setAttribute('open', '')
  control?.focus()
  const label = control?.labels?.[0]?.textContent ?? names.at(-1)?.replaceAll('_', ' ')
  return `"${label}" ${RULES.reduce((text, [wording, plain]) => text.replace(wording, plain), rule!)}`
}
