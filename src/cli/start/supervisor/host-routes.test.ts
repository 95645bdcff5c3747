import { expect, it } from 'vitest'
import type { HttpRequest, HttpRoute } from '../../../endpoint/http-route.ts'
import { forWholeHost } from './host-routes.ts'
import type { ProbeOutcome } from './protocol.ts'

const SHARED_PORT = 9644
const response = (status: number, body = '') => ({ status, contentType: 'text/plain', body })

async function get(path: string, outcomes: readonly ProbeOutcome[], localPort = SHARED_PORT) {
  const own: HttpRoute = { method: 'GET', path, requires: 'nothing', handle: () => response(200, 'own') }
  const isShared = (port: number | undefined) => port === SHARED_PORT
  return forWholeHost(own, isShared, async () => outcomes).handle({ localPort } as HttpRequest)
}

it.each([
  ['/health/ready', response(200), 200],
  ['/health/ready', response(503), 503],
  ['/health/ready', 'down', 503],
  ['/health/caught-up', 'down', 503],
  ['/health/live', 'down', 200],
  ['/health/live', 'unresponsive', 503],
] as const)('%s of a host whose second process gives %j has status %i', async (path, outcome, status) => {
  expect((await get(path, [response(200), outcome])).status).toBe(status)
})

it("describes only one process on that process's own port", async () => {
  expect((await get('/health/ready', ['down'], 9645)).body).toBe('own')
})

it('groups the metrics of all processes by family, and reports a missing process as not ready', async () => {
  const scrape = (...lines: string[]) => response(200, `${lines.join('\n')}\n`)
  const ready = ['# HELP millrace_ready Ready.', '# TYPE millrace_ready gauge']
  const { body } = await get('/metrics', [
    scrape(...ready, 'millrace_ready 1', '', '# TYPE size gauge', 'size{topic="a {b"} 2'),
    'down',
    scrape(...ready, 'millrace_ready 1'),
  ])
  expect(String(body).split('\n')).toEqual([
    ...ready,
    'millrace_ready{process="0"} 1',
    'millrace_ready{process="1"} 0',
    'millrace_ready{process="2"} 1',
    '# TYPE size gauge',
    'size{process="0",topic="a {b"} 2',
    '',
  ])
})
