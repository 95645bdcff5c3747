import { execFile, execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { JobReports } from '../../../sdk/javascript/src/generated/paths.ts'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { freePorts } from '../../../test/support/runtime/free-ports.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { jobService } from '../../extensions/jobs/service.ts'
import { scheduler } from '../../extensions/scheduler/service.ts'
import { runCli } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(scheduler.clone(), jobService.clone())
})
afterAll(() => broker.stop())

/** Starts a worker that executes one run with a shell command. */
function startWorker(worker: string, command: string, url = broker.httpUrl, ...options: string[]) {
  const environment = new ManualEnvironment()
  const io = new FakeIo(environment)
  const args = ['job', 'worker', worker, '--run', command, '--count', '1', '--http', url, ...options]
  return { io, environment, exitCode: runCli(args, io) }
}

async function callApi(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { 'content-type': 'application/json' }
  const sent = body === undefined ? {} : { headers, body: JSON.stringify(body) }
  return (await (await fetch(`${broker.httpUrl}/v1/${path}`, { method, ...sent })).json()) as never
}

/** Creates and triggers a schedule, then waits until a worker has started the run. */
async function triggerRun(
  id: string,
  environment: ManualEnvironment,
  definition: object = {},
): Promise<void> {
  await callApi('PUT', `schedules/${id}`, { pattern: '@manually', target: { queue: id }, ...definition })
  await callApi('POST', `schedules/${id}/trigger`)
  while (((await callApi('GET', `runs?schedule=${id}&state=running`))['runs'] as unknown[]).length === 0)
    environment.advance(100)
}

const LEASED = {
  jobs: [{ id: 'a@b', schedule_id: 'a', scheduled_for: 'b', attempt: 1, token: 1, payload: null }],
}
const ACCEPTED = { results: [{ status: 'ok' }], jobs: [] }

/**
 * Starts a fake broker with scripted responses by request type; the last one repeats. Null closes the
 * connection, and 'nothing' hangs.
 */
async function startFakeBroker(responses: Record<string, (object | 'nothing' | null)[]>) {
  const requests: string[] = []
  const server = createServer(async (request, response) => {
    const { reports } = (await json(request)) as Partial<JobReports>
    const kind = reports === undefined ? 'take' : (reports[0]?.action ?? 'check')
    const remaining = responses[kind] ?? [ACCEPTED]
    const reply = remaining.length > 1 ? remaining.shift()! : remaining[0]!
    requests.push(kind)
    if (reply === null) response.destroy()
    else if (reply !== 'nothing') response.end(JSON.stringify(reply))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return { url, requests, close: () => server.close().closeAllConnections() }
}

describe('millrace job worker', () => {
  it.each([
    ['terminate_other', 'lost'],
    ['cancel_other', 'cancelled'],
  ])('stops the program under the overlap policy %s', async (overlap, state) => {
    await callApi('PUT', `queues/${overlap}`, {})
    const { io, environment, exitCode } = startWorker(overlap, 'sleep 1000 & wait')
    await triggerRun(overlap, environment, { overlap })
    await callApi('POST', `schedules/${overlap}/trigger`)
    expect(await advanceUntilSettled(environment, exitCode, { stepMs: 100 })).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(`^[0-9]+-.* ${state}$`)])
  })

  it('forwards an interrupt to the program and releases the run for a retry', async () => {
    await callApi('PUT', 'queues/busy', {})
    const { io, environment, exitCode } = startWorker(
      'busy',
      'trap "exit 5" TERM; while :; do sleep 0.01; done',
    )
    await triggerRun('busy', environment)
    io.interrupt()
    expect(await advanceUntilSettled(environment, exitCode)).toBe(0)
    expect(io.notes.slice(1)).toEqual([expect.stringMatching(/ released$/)])
    await expect
      .poll(() => callApi('GET', 'runs?schedule=busy'), { timeout: 10_000 })
      .toMatchObject({
        runs: [{ state: 'available', attempt: 0 }],
      })
    await callApi('PUT', 'queues/idle', {})
    const waiting = startWorker('idle', 'exit 0')
    await until(() => waiting.io.notes.length > 0)
    waiting.io.interrupt()
    expect(await waiting.exitCode).toBe(0)
  })

  it('stops the program after three quarters of the lease if a renewal hangs', async () => {
    const responses = { take: [LEASED], renew: ['nothing' as const] }
    const { url, requests, close } = await startFakeBroker(responses)
    const { environment, exitCode } = startWorker('a', 'sleep 1000', url)
    await until(() => requests.includes('take'))
    await until(() => requests.includes('renew'), { environment, stepMs: 100 })
    // The renewal of the 30 s lease was sent after 10 s.
    environment.advance(12_500)
    expect(await advanceUntilSettled(environment, exitCode, { stepMs: 0 })).toBe(0)
    expect([...new Set(requests)]).toEqual(['check', 'take', 'renew', 'abandon'])
    close()
  })

  it.each([
    ['cancellation', 'fail'],
    ['timeout', 'fail'],
    ['shutdown', 'release'],
  ])('kills the whole process group on %s', async (cause, report) => {
    const traceparent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'
    const job = { ...LEASED.jobs[0], traceparent, ...(cause === 'timeout' && { timeout_ms: 1_000 }) }
    const renewed = { results: [{ status: cause === 'cancellation' ? 'stopping' : 'ok' }], jobs: [] }
    const { url, requests, close } = await startFakeBroker({ take: [{ jobs: [job] }], renew: [renewed] })
    const pipe = join(testDirectory(), 'pipe')
    const started = join(testDirectory(), 'started')
    execFileSync('mkfifo', [pipe])
    // The pipe ends when the descendant, which ignores SIGTERM, has died.
    // A blocked read in this process would stop the manual clock.
    const descendantOutput = promisify(execFile)('cat', [pipe])
    const descendant = `trap '' TERM; echo $TRACEPARENT; : > ${started}; exec sleep 1000`
    const { io, environment, exitCode } = startWorker(
      'a',
      `(${descendant}) > ${pipe} & wait`,
      url,
      '--lease=24h',
    )
    await until(() => existsSync(started))
    if (cause === 'shutdown') io.interrupt()
    // The first renewal is sent after a third of the lease.
    if (cause === 'cancellation') environment.advance(8 * 3_600_000)
    expect(await advanceUntilSettled(environment, exitCode, { stepMs: 100 })).toBe(0)
    expect((await descendantOutput).stdout).toBe(`${traceparent}\n`)
    expect(requests).toContain(report)
    close()
  })

  it('retries during a broker outage, but fails if no broker is reachable at startup', async () => {
    const { url, requests, close } = await startFakeBroker({
      take: [{ jobs: [] }, null, 'nothing', LEASED],
      complete: [null, ACCEPTED],
    })
    const { io, environment, exitCode } = startWorker('a', 'exit 0', url)
    expect(await advanceUntilSettled(environment, exitCode)).toBe(0)
    expect(io.notes).toEqual([
      'worker a is waiting for jobs',
      expect.stringMatching(/; retrying$/),
      'a@b completed',
    ])
    expect(requests.filter((kind) => kind !== 'renew')).toEqual([
      'check',
      'take',
      'take',
      'take',
      'take',
      'complete',
      'complete',
    ])
    close()
    const unused = `http://127.0.0.1:${(await freePorts(1))[0]}`
    expect(await startWorker('a', 'exit 0', unused).exitCode).toBe(4)
  })
})
