import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { scheduler } from '../../src/extensions/scheduler/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { advanceUntilSettled } from '../../test/support/turns.ts'
import { run } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(scheduler.another())
})
afterAll(() => broker.stop())

/** Begins to do one run of a worker by a line of the shell. */
function begin(worker: string, line: string, url = broker.httpUrl) {
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const words = ['schedule', 'worker', worker, '--run', line, '--count', '1', '--http', url]
  return { io, environment, exitCode: run(words, io) }
}

async function ask(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' }
  const sent = body === undefined ? {} : { headers, body: JSON.stringify(body) }
  return (await (await fetch(`${broker.httpUrl}/v1/${path}`, { method, ...sent })).json()) as never
}

/** Has a schedule run, and waits until a worker has that run. */
async function triggered(id: string, definition: object = {}): Promise<void> {
  await ask('PUT', `schedules/${id}`, { pattern: '@manually', target: { worker: id }, ...definition })
  await ask('POST', `schedules/${id}/trigger`)
  while (((await ask('GET', `runs?schedule=${id}&state=running`))['runs'] as unknown[]).length === 0);
}

describe('millrace schedule worker', () => {
  it.each([
    ['terminate_other', 'lost'],
    ['cancel_other', 'cancelled'],
  ])('ends its program when the run is to end: %s', async (overlap, state) => {
    const { io, environment, exitCode } = begin(overlap, 'sleep 1000 & wait')
    await triggered(overlap, { overlap })
    await ask('POST', `schedules/${overlap}/trigger`)
    expect(await advanceUntilSettled(environment, exitCode, { stepMs: 100 })).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(`^${overlap}@.* ${state}$`)])
  })

  it('hands an interrupt on to its program, and the run to others', async () => {
    const { io, exitCode } = begin('busy', 'trap "exit 5" TERM; while :; do sleep 0.01; done')
    await triggered('busy')
    io.interrupt()
    expect(await exitCode).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(/ retrying$/)])
    const waiting = begin('busy', 'exit 0')
    waiting.io.interrupt()
    expect(await waiting.exitCode).toBe(0)
  })

  it('goes on when a broker is back, and says so where there was none', async () => {
    const asked: string[] = []
    const taken = { run_id: 'a@b', schedule_id: 'a', scheduled_for: 'b', attempt: 1, token: 1, value: null }
    /** The answers to requests of each kind, one after the other; the last one is for all that follow. */
    const answers: Record<string, (object | 'nothing' | null)[]> = {
      take: [{ run: null }, null, 'nothing', { run: taken }],
      renew: [{ stopping: false }],
      complete: [null, { state: 'completed' }],
    }
    const server = createServer((request, response) => {
      const kind = request.url!.split('/').at(-1)!
      const left = answers[kind]!
      const answer = left.length > 1 ? left.shift()! : left[0]!
      if (kind !== 'renew') asked.push(kind)
      if (answer === null) response.destroy()
      else if (answer !== 'nothing')
        response.setHeader('content-type', 'application/json').end(JSON.stringify(answer))
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const { io, environment, exitCode } = begin('a', 'exit 0', url)
    expect(await advanceUntilSettled(environment, exitCode)).toBe(0)
    expect(io.notes).toEqual(['worker a is waiting for scheduled runs', 'a@b completed'])
    expect(asked).toEqual(['take', 'take', 'take', 'take', 'complete', 'complete'])
    await new Promise((resolve) => server.close(resolve))
    expect(await begin('a', 'exit 0', url).exitCode).toBe(4)
  })
})
