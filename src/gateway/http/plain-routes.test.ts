import { afterAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { type HttpRoute, jsonAnswer } from '../../base/http-route.ts'
import { silentLogger } from '../../base/logger.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const handle = () => jsonAnswer(200, { ok: true })
const routes = new HttpRoutes()
const plain: HttpRoute = {
  method: 'GET',
  path: '/plain',
  needs: 'admission',
  isPlain: true,
  handle,
}
// The framework can't be opened with a path that does not begin with a slash.
routes.add(plain, { ...plain, path: '/other', isPlain: false }, { ...plain, path: 'x', isPlain: false })
const listener = await HttpListener.open({
  host: '127.0.0.1',
  port: 0,
  routes,
  isLoadedAtOnce: false,
  environment: systemEnvironment,
  logger: silentLogger,
  connectionsMax: 10,
  bodyBytesMax: 1000,
  headerTimeoutMs: 10_000,
  entry: OPEN_ENTRY,
})
afterAll(() => listener.close(0))

it('a plain route needs no framework', async () => {
  const url = `http://127.0.0.1:${listener.port}`
  expect(await (await fetch(`${url}/plain?now`)).json()).toEqual({ ok: true })
  expect((await fetch(`${url}/plain`, { method: 'HEAD' })).headers.get('content-length')).toBe('12')
  expect((await fetch(`${url}/other`)).status).toBe(500)
  expect((await fetch(`${url}/plain`)).status).toBe(200)
})
