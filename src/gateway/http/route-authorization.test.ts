import { PassThrough } from 'node:stream'
import { expect, it } from 'vitest'
import { httpRequest } from '../../../test/support/fakes/http-request.ts'
import type { HttpRoute } from '../../endpoint/http-route.ts'
import { withStreamAuthorization } from './route-authorization.ts'

it('destroys the source of a stream whose client disconnected before the response', async () => {
  const response = { status: 200, contentType: 'text/plain', body: new PassThrough() }
  const route: HttpRoute = { method: 'GET', path: '/', requires: 'authentication', handle: () => response }
  const request = httpRequest({ isAllowed: () => true, aborted: AbortSignal.abort() })
  withStreamAuthorization(route, request, response)
  await expect.poll(() => response.body.destroyed).toBe(true)
})
