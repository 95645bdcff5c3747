import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const USER_BYTES_MAX = 10_000

const head = (bodyBytes: number): string =>
  `POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${bodyBytes}\r\n\r\n`

/** Opens a listener whose queue has one request, and runs no job until `resume` is called. */
async function openWithBacklog() {
  let suspended: (() => void)[] | null = []
  const defer = (run: () => void) => void (suspended === null ? setImmediate(run) : suspended.push(run))
  const admission = new AdmissionControl(Object.assign(Object.create(systemEnvironment), { defer }), {
    'endpoint.request.memory.max.bytes': 2 * USER_BYTES_MAX,
  })
  const routes = new HttpRoutes()
  routes.add({
    method: 'POST',
    body: {},
    path: '/',
    requires: 'authentication',
    handle: ({ body }) => jsonResponse(200, body),
  })
  const listener = await HttpListener.open({
    ...LISTENER_OPTIONS,
    routes,
    admission,
    isRouterPreloaded: true,
    bodyBytesMax: 100_000,
  })
  onTestFinished(() => listener.close(0))
  const { memory } = admission.endpoints[0]!
  const open = () => connect(listener.port, '127.0.0.1').on('error', () => {})
  open().write(`${head(2)}{}`)
  await until(() => memory.usedBytes > 0)
  const resume = (): void => {
    for (const run of suspended!) setImmediate(run)
    suspended = null
  }
  return { client: open(), memory, resume }
}

it('holds only the raw bytes of a request while its user has a backlog, and then serves it', async () => {
  const { client, memory, resume } = await openWithBacklog()
  let expectedBytes = memory.usedBytes
  for (const part of [head(7), '[1,2']) {
    client.write(part)
    expectedBytes += part.length
    await until(() => memory.usedBytes >= expectedBytes)
    expect(memory.usedBytes).toBe(expectedBytes)
  }
  // The socket is not being read now. Reading must resume.
  client.write(',3]')
  resume()
  expect(String(await once(client, 'data'))).toMatch(/^HTTP\/1.1 200 .*\[1,2,3\]/s)
  await until(() => memory.usedBytes === 0)
})

it("does not hold input beyond the user's request memory", async () => {
  const { client, memory, resume } = await openWithBacklog()
  const before = memory.usedBytes
  client.write(head(USER_BYTES_MAX))
  await until(() => memory.usedBytes > before)
  client.write(' '.repeat(USER_BYTES_MAX))
  await until(() => memory.usedBytes === before)
  resume()
  expect(String(await once(client, 'data'))).toMatch(/^HTTP\/1.1 503 /)
})
