import { expect, it } from 'vitest'
import { httpRequest } from '../../test/support/fakes/http-request.ts'
import { parseVersionCondition, preconditionFailedResponse } from './conditional-requests.ts'
import { validateVersionCondition } from './version-condition.ts'

function errorStatusOf(headers: Record<string, string>, version: number | null): number | null {
  const request = httpRequest({ headers })
  const { condition = {} } = parseVersionCondition(request)
  const error = validateVersionCondition(condition, version)
  return error === null ? null : preconditionFailedResponse(error).status
}

it.each([
  [{}, 7, null],
  [{}, null, null],
  [{ 'if-match': '"7"' }, 7, null],
  [{ 'if-match': '"6", "7"' }, 7, null],
  [{ 'if-match': '*' }, 7, null],
  [{ 'if-match': 'W/"7"' }, 7, null],
  [{ 'if-match': '"7"' }, 8, 412],
  [{ 'if-match': '*' }, null, 412],
  [{ 'if-none-match': '*' }, null, null],
  [{ 'if-none-match': '*' }, 7, 412],
])('the headers %j against version %j give the error status %j', (headers, version, status) => {
  expect(errorStatusOf(headers as Record<string, string>, version)).toBe(status)
})
