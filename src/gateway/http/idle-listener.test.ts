import { afterEach, expect, it } from 'vitest'
import { systemEnvironment } from '../../base/environment.ts'
import { jsonAnswer } from '../../base/http-route.ts'
import { silentLogger } from '../../base/logger.ts'
import { OPEN_ENTRY } from '../../base/rights.ts'
import { HttpRoutes } from './http-routes.ts'
import { IdleListener } from './idle-listener.ts'

const opened: IdleListener[] = []
afterEach(async () => {
  for (const listener of opened.splice(0)) await listener.close(0)
})

async function open(port = 0): Promise<IdleListener> {
  const routes = new HttpRoutes()
  const handle = () => jsonAnswer(200, { ok: true })
  routes.add({ method: 'GET', path: '/plain', needs: 'admission', isPlain: true, handle })
  routes.add({ method: 'GET', path: '/other', needs: 'admission', handle })
  const listener = await IdleListener.open({
    host: '127.0.0.1',
    port,
    routes,
    isLoadedAtOnce: false,
    environment: systemEnvironment,
    logger: silentLogger,
    connectionsMax: 10,
    bodyBytesMax: 1000,
    headerTimeoutMs: 10_000,
    entry: OPEN_ENTRY,
  })
  opened.push(listener)
  return listener
}

it('the first clients are served, and all that come later', async () => {
  const { port } = await open()
  const ask = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
  expect(await Promise.all([ask('/plain'), ask('/other'), ask('/plain')])).toEqual([200, 200, 200])
  expect(await Promise.all([ask('/other'), ask('/missing'), ask('/plain')])).toEqual([200, 404, 200])
})

it('a port is free again when it is closed, whether or not somebody came', async () => {
  const { port } = await open()
  await opened.pop()!.close(0)
  expect((await open(port)).port).toBe(port)
  expect((await fetch(`http://127.0.0.1:${port}/plain`)).status).toBe(200)
  await opened.pop()!.close(0)
  expect((await open(port)).port).toBe(port)
  await expect(open(port)).rejects.toMatchObject({ code: 'EADDRINUSE' })
})
