import { afterAll, expect, it } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { type HttpRoute, jsonResponse } from '../../endpoint/http-route.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const handle = () => jsonResponse(200, { ok: true })
const routes = new HttpRoutes()
const plain: HttpRoute = {
  method: 'GET',
  path: '/plain',
  requires: 'authentication',
  isPlain: true,
  handle,
}
// A path without a leading slash makes the HTTP framework fail to load.
routes.add(plain, { ...plain, path: '/other', isPlain: false }, { ...plain, path: 'x', isPlain: false })
const listener = await HttpListener.open({ ...LISTENER_OPTIONS, routes })
afterAll(() => listener.close(0))

it('serves a plain route without the HTTP framework', async () => {
  const url = `http://127.0.0.1:${listener.port}`
  expect(await (await fetch(`${url}/plain?now`)).json()).toEqual({ ok: true })
  expect((await fetch(`${url}/plain`, { method: 'HEAD' })).headers.get('content-length')).toBe('12')
  expect((await fetch(`${url}/other`)).status).toBe(500)
  expect((await fetch(`${url}/plain`)).status).toBe(200)
})
