import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { ManualEnvironment } from '../../../../src/base/environment.ts'
import { AttemptTimeout, Endpoint } from './endpoint.ts'

it('pays for silently dropped connections with one timeout, not one for each', async () => {
  const time = new ManualEnvironment()
  const used = new Set<Socket>()
  const server = createServer(({ socket }, response) => {
    if (used.has(socket)) time.advance(1_000)
    else response.end()
    used.add(socket)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const endpoint = new Endpoint(
    new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`),
    {},
    time,
  )
  onTestFinished(() => void server.close().closeAllConnections())
  const send = () =>
    endpoint.send({ method: 'GET', target: '/', body: null, headers: {}, signals: [] }, 1_000)

  await Promise.all([send(), send(), send()])
  expect(await send()).toMatchObject({ error: expect.any(AttemptTimeout) })
  expect(await send()).toMatchObject({ status: 200 })
})
