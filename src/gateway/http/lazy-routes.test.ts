import { afterAll, expect, it } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const routes = new HttpRoutes()
routes.add({
  method: 'GET',
  path: '/probe',
  requires: 'authentication',
  handle: () => jsonResponse(200, { ok: true }),
})
routes.addLazily(() => Promise.reject(new Error('the code is missing')))
const listener = await HttpListener.open({ ...LISTENER_OPTIONS, routes })
afterAll(() => listener.close(0))

it('serves a probe without the routes that are loaded on demand', async () => {
  const url = `http://127.0.0.1:${listener.port}`
  expect(await (await fetch(`${url}/probe?now`)).json()).toEqual({ ok: true })
  expect((await fetch(`${url}/probe`, { method: 'HEAD' })).headers.get('content-length')).toBe('12')
  expect((await fetch(`${url}/other`)).status).toBe(500)
  expect((await fetch(`${url}/probe`)).status).toBe(200)
})
