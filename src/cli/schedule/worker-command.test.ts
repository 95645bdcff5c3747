import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { scheduler } from '../../extensions/scheduler/service.ts'
import { runCli } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(scheduler.clone())
})
afterAll(() => broker.stop())

/** Starts a worker that executes one run with a shell command. */
function startWorker(worker: string, command: string, url = broker.httpUrl) {
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const args = ['schedule', 'worker', worker, '--run', command, '--count', '1', '--http', url]
  return { io, environment, exitCode: runCli(args, io) }
}

async function callApi(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' }
  const sent = body === undefined ? {} : { headers, body: JSON.stringify(body) }
  return (await (await fetch(`${broker.httpUrl}/v1/${path}`, { method, ...sent })).json()) as never
}

/** Creates and triggers a schedule, then waits until a worker has started the run. */
async function triggerRun(id: string, definition: object = {}): Promise<void> {
  await callApi('PUT', `schedules/${id}`, { pattern: '@manually', target: { worker: id }, ...definition })
  await callApi('POST', `schedules/${id}/trigger`)
  while (((await callApi('GET', `runs?schedule=${id}&state=running`))['runs'] as unknown[]).length === 0);
}

describe('millrace schedule worker', () => {
  it.each([
    ['terminate_other', 'lost'],
    ['cancel_other', 'cancelled'],
  ])('stops the program under the overlap policy %s', async (overlap, state) => {
    const { io, environment, exitCode } = startWorker(overlap, 'sleep 1000 & wait')
    await triggerRun(overlap, { overlap })
    await callApi('POST', `schedules/${overlap}/trigger`)
    expect(await advanceUntilSettled(environment, exitCode, { stepMs: 100 })).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(`^${overlap}@.* ${state}$`)])
  })

  it('forwards an interrupt to the program and releases the run for a retry', async () => {
    const { io, exitCode } = startWorker('busy', 'trap "exit 5" TERM; while :; do sleep 0.01; done')
    await triggerRun('busy')
    io.interrupt()
    expect(await exitCode).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(/ retrying$/)])
    const waiting = startWorker('busy', 'exit 0')
    await until(() => waiting.io.notes.length > 0)
    waiting.io.interrupt()
    expect(await waiting.exitCode).toBe(0)
  })

  it('stops the program after three quarters of the lease if a renewal hangs', async () => {
    const requests: string[] = []
    const server = createServer((request, response) => {
      const kind = request.url!.split('/').at(-1)!
      requests.push(kind)
      if (kind === 'renew') response.on('close', () => requests.push('renewal timed out'))
      else
        response.end(
          JSON.stringify(kind === 'take' ? { run: { run_id: 'a@b', token: 1 } } : { state: 'retrying' }),
        )
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { environment, exitCode } = startWorker('a', 'sleep 1000', url)
    await until(() => requests.includes('take'))
    await until(() => requests.includes('renew'), { environment, stepMs: 100 })
    // The renewal of the 30 s lease was sent after 10 s.
    environment.advance(12_500)
    expect(await exitCode).toBe(0)
    expect(requests).toEqual(['take', 'renew', 'fail'])
    server.close().closeAllConnections()
  })

  it('retries during a broker outage, but fails if no broker is reachable at startup', async () => {
    const requests: string[] = []
    const leasedRun = {
      run_id: 'a@b',
      schedule_id: 'a',
      scheduled_for: 'b',
      attempt: 1,
      token: 1,
      value: null,
    }
    /**
     * The fake broker's scripted responses to a schedule worker, by request type; the last one repeats. Null
     * closes the connection, and 'nothing' hangs.
     */
    const responses: Record<string, (object | 'nothing' | null)[]> = {
      take: [{ run: null }, null, 'nothing', { run: leasedRun }],
      renew: [{ stopping: false }],
      complete: [null, { state: 'completed' }],
    }
    const server = createServer((request, response) => {
      const kind = request.url!.split('/').at(-1)!
      const remaining = responses[kind]!
      const reply = remaining.length > 1 ? remaining.shift()! : remaining[0]!
      if (kind !== 'renew') requests.push(kind)
      if (reply === null) response.destroy()
      else if (reply !== 'nothing')
        response.setHeader('content-type', 'application/json').end(JSON.stringify(reply))
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { io, environment, exitCode } = startWorker('a', 'exit 0', url)
    expect(await advanceUntilSettled(environment, exitCode)).toBe(0)
    expect(io.notes).toEqual(['worker a is waiting for scheduled runs', 'a@b completed'])
    expect(requests).toEqual(['take', 'take', 'take', 'take', 'complete', 'complete'])
    await new Promise((resolve) => server.close(resolve))
    expect(await startWorker('a', 'exit 0', url).exitCode).toBe(4)
  })
})
