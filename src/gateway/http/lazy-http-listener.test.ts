import { afterEach, expect, it } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'
import { LazyHttpListener } from './lazy-http-listener.ts'

const opened: LazyHttpListener[] = []
afterEach(async () => {
  for (const listener of opened.splice(0)) await listener.close(0)
})

async function open(port = 0): Promise<LazyHttpListener> {
  const routes = new HttpRoutes()
  const handle = () => jsonResponse(200, { ok: true })
  routes.add({ method: 'GET', path: '/plain', requires: 'authentication', handle })
  routes.add({ method: 'GET', path: '/other', requires: 'authentication', handle })
  const options = { ...LISTENER_OPTIONS, port, routes }
  const listener = await LazyHttpListener.open(options, (server) => HttpListener.open(options, server))
  opened.push(listener)
  return listener
}

it('serves requests both during and after lazy loading', async () => {
  const { port } = await open()
  const get = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
  expect(await Promise.all([get('/plain'), get('/other'), get('/plain')])).toEqual([200, 200, 200])
  expect(await Promise.all([get('/other'), get('/missing'), get('/plain')])).toEqual([200, 404, 200])
})

it('frees its port on close, whether or not a client has connected', async () => {
  const { port } = await open()
  await opened.pop()!.close(0)
  expect((await open(port)).port).toBe(port)
  expect((await fetch(`http://127.0.0.1:${port}/plain`)).status).toBe(200)
  await opened.pop()!.close(0)
  expect((await open(port)).port).toBe(port)
  await expect(open(port)).rejects.toMatchObject({ code: 'EADDRINUSE' })
})
