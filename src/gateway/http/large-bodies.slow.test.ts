import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { LISTENER_OPTIONS } from '../../../test/support/fixtures/http-listener-options.ts'
import { deferred, settled, until } from '../../../test/support/runtime/wait.ts'
import { systemEnvironment } from '../../base/environment.ts'
import { jsonResponse } from '../../endpoint/http-route.ts'
import { AdmissionControl } from '../admission/admission-control.ts'
import type { Endpoint } from '../admission/endpoint.ts'
import { HttpListener } from './http-listener.ts'
import { HttpRoutes } from './http-routes.ts'

const MIB = 1024 * 1024
const HEAD = 'POST / HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n'
const BODY = `{"payload":"${'x'.repeat(3 * MIB)}"}`

/** Opens a listener whose route responds once `finish` is called. */
async function open(valueBytesMax: number, responseBytes = 0) {
  const admission = new AdmissionControl(systemEnvironment, { 'endpoint.request.memory.max.bytes': 8 * MIB })
  const started = deferred<AbortSignal>()
  const finished = deferred<void>()
  const routes = new HttpRoutes()
  routes.add({
    method: 'POST',
    body: {},
    path: '/',
    requires: 'authentication',
    rawJsonFields: ['payload'],
    valueLimit: () => ({ bytes: valueBytesMax, hint: 'send less' }),
    async handle({ aborted, reserveResponse }) {
      await reserveResponse!(responseBytes)
      started.resolve(aborted)
      await finished.promise
      return jsonResponse(200, {})
    },
  })
  const listener = await HttpListener.open({ ...LISTENER_OPTIONS, routes, admission })
  onTestFinished(() => listener.close(0))
  const client = connect(listener.port, '127.0.0.1').on('error', () => {})
  return {
    client,
    endpoint: admission.endpoints[0] as Endpoint,
    started: started.promise,
    finish: finished.resolve,
  }
}

it('charges all of a large body until its route ends, also if the client disconnects', async () => {
  const { client, endpoint, started, finish } = await open(4 * MIB)
  client.write(`${HEAD}content-length: ${BODY.length}\r\n\r\n${BODY}`)
  const aborted = await started
  expect(endpoint.largeBodies.usedBytes).toBe(BODY.length)
  client.resetAndDestroy()
  await until(() => aborted.aborted)
  await settled()
  expect(endpoint.largeBodies.usedBytes).toBe(BODY.length)
  finish()
  await until(() => endpoint.largeBodies.usedBytes === 0)
})

it("rejects a chunked body as soon as it exceeds its route's limit", async () => {
  const { client } = await open(MIB)
  client.write(`${HEAD}transfer-encoding: chunked\r\n\r\n${BODY.length.toString(16)}\r\n${BODY}\r\n`)
  expect(String(await once(client, 'data'))).toMatch(/^HTTP\/1.1 413 .*send less/s)
})

it('raises the charge for a response that is larger than its request', async () => {
  const { client, endpoint, started, finish } = await open(4 * MIB, 3.5 * MIB)
  client.write(`${HEAD}content-length: ${BODY.length}\r\n\r\n${BODY}`)
  await started
  expect(endpoint.largeBodies.usedBytes).toBe(3.5 * MIB)
  finish()
  await until(() => endpoint.largeBodies.usedBytes === 0)
})

it("leaves memory to other users while a body of unknown size could fill the listener's budget", async () => {
  const { client, endpoint, finish } = await open(64 * MIB)
  client.write(`${HEAD}transfer-encoding: chunked\r\n\r\n${BODY.length.toString(16)}\r\n${BODY}\r\n`)
  await until(() => endpoint.largeBodies.usedBytes > 0)
  expect(endpoint.largeBodies.usedBytes).toBe(endpoint.largeBodies.capacityBytes / 2)
  finish()
})
