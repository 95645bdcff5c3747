import { HttpProblemError } from '../../../sdk/javascript/src/client.ts'
import { errorMessage } from '../lib/api.ts'

/**
 * Returns the text for a rejected form, with field labels instead of API names. If the error is about one
 * field, moves the focus to that field.
 */
export function reportFormError(error: unknown, form: HTMLFormElement): string {
  if (!(error instanceof HttpProblemError)) return errorMessage(error)
  if (error.detail.startsWith('If-None-Match failed'))
    return 'This name is already in use. Choose another name.'
  if (error.detail.startsWith('If-Match failed'))
    return 'This item was changed or deleted after you opened the dialog. Cancel, review it, and try again.'
  const [, field = '', rule = ''] = /^(?:the request body at )?([\w.]+) (must .*)/s.exec(error.detail) ?? []
  const control = form.querySelector<HTMLInputElement>(`[data-field="${field}"]`)
  if (control === null) return errorMessage(error)
  control.closest('details')?.setAttribute('open', '')
  control.focus()
  const explanation = rule.replace(/^must match pattern ".*" \((.*)\)$/, 'is not valid. $1')
  return `"${control.labels?.[0]?.textContent ?? field}" ${explanation}`
}
