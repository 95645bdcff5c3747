import { setImmediate as nextIteration } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import {
  enqueue,
  fixture,
  many,
  queue,
  show,
  startQueue,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import { systemEnvironment } from '../../../base/environment.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { jobService } from '../service.ts'
import type { JobCommand, JobQuery } from '../state/job-commands.ts'

const FLOOD_SIZE = 500
const NO_JOBS = { kind: 'polled', statuses: [], jobs: [] }
const newUser = () => ({ nextSlice: vi.fn(async () => {}) })

/** Creates the routes of a service that replies only when the test calls an entry of `pending`. */
function setUp(featureLevel = 1) {
  const pending: ((reply: object) => void)[] = []
  const send = () => new Promise((resolve) => pending.push(resolve))
  const routes = jobService.code().routes!({
    submit: send,
    query: send,
    allPartitions: [0],
    featureLevel,
    isUnused: async () => false,
    environment: systemEnvironment,
  } as never)
  async function call(count: number, operation: string, fields: object, user = newUser()): Promise<void> {
    const route = routes.find(({ method, path }) => `${method} ${path}` === operation)!
    const request = {
      parameters: { queue: 'mail' },
      query: { limit: 1_000, cursor: '' },
      traffic: user,
      ...fields,
    }
    for (let index = 0; index < count; index++)
      Promise.resolve(route.handle(httpRequest(request as object as HttpRequest))).catch(() => {})
    await nextIteration()
  }
  async function replyToAll(reply: object): Promise<number> {
    const replied = pending.splice(0)
    for (const resolve of replied) resolve(reply)
    await nextIteration()
    return replied.length
  }
  return { pending, call, replyToAll }
}

describe.each([
  ['GET /v1/queues', undefined],
  ['GET /v1/queues/:queue/jobs', undefined],
  ['GET /v1/queues/:queue/jobs/:id', undefined],
  ['POST /v1/queues/:queue/take', { max_jobs: 4, wait_ms: 0 }],
  ['POST /v1/queues/:queue/take', { max_jobs: 4, wait_ms: 10_000 }],
  ['POST /v1/queues/:queue/reports', { reports: [], take: { max_jobs: 4 } }],
])('a flood of %s with the body %j', (operation, body) => {
  it('reaches the leader in parts, and delays no other user', async () => {
    const { pending, call, replyToAll } = setUp()
    await call(FLOOD_SIZE, operation, { body })
    const admittedCount = pending.length
    expect(admittedCount).toBeLessThanOrEqual(64)
    await call(1, operation, { body })
    expect(pending).toHaveLength(admittedCount + 1)
    let servedCount = 0
    while (pending.length > 0) servedCount += await replyToAll({ rejected: 'unavailable' })
    expect(servedCount).toBe(FLOOD_SIZE + 1)
  })
})

it.each([
  ['disconnected', { aborted: AbortSignal.abort() }],
  ['lost its permission', { isVisible: () => false, isAllowed: () => false }],
])('drops the delayed requests of a client that has %s', async (_event, fields) => {
  const { pending, call, replyToAll } = setUp()
  await call(FLOOD_SIZE, 'GET /v1/queues/:queue/jobs/:id', fields)
  expect(await replyToAll({ rejected: 'unavailable' })).toBeLessThan(FLOOD_SIZE)
  expect(pending).toEqual([])
})

it('reserves no memory for idle workers', async () => {
  const { pending, call, replyToAll } = setUp()
  const user = newUser()
  await call(32, 'POST /v1/queues/:queue/take', { body: { max_jobs: 4, wait_ms: 10_000 } }, user)
  await replyToAll(NO_JOBS)
  await call(1, 'GET /v1/queues/:queue/jobs/:id', {}, user)
  expect(pending).toHaveLength(33)
})

it('submits the take of an idle worker once, without reserving memory', async () => {
  const { pending, call, replyToAll } = setUp(2)
  const user = newUser()
  await call(FLOOD_SIZE, 'POST /v1/queues/:queue/take', { body: { max_jobs: 4, wait_ms: 10_000 } }, user)
  await call(1, 'GET /v1/queues/:queue/jobs/:id', {}, user)
  expect(await replyToAll(NO_JOBS)).toBe(FLOOD_SIZE + 1)
  expect(pending).toEqual([])
})

it('fetches the jobs that the leader has withheld from a flood of long polls in parts', async () => {
  const { pending, call, replyToAll } = setUp(2)
  await call(FLOOD_SIZE, 'POST /v1/queues/:queue/take', { body: { max_jobs: 4, wait_ms: 10_000 } })
  await replyToAll({ ...NO_JOBS, isWithheld: true })
  let servedCount = 0
  while (pending.length > 0) {
    expect(pending.length).toBeLessThanOrEqual(64)
    servedCount += await replyToAll(NO_JOBS)
  }
  expect(servedCount).toBe(FLOOD_SIZE)
})

it('returns the withheld jobs of a long poll that has no request ID, and leases them once', async () => {
  startQueue()
  const payload = 'x'.repeat(20_000)
  const ids = enqueue(...many(3, { payload: `"${payload}"` }))
  const submit = vi.fn(async (_route: string, command: JobCommand) => fixture.execute(command))
  const port = { isUnused: async () => false, submit, featureLevel: 2, environment: systemEnvironment }
  const route = jobService.code().routes!(port as never).find(({ path }) => path.endsWith('/take'))!
  const request = {
    parameters: { queue },
    body: { owner: 'w', lease_ms: 1_000, max_jobs: 2, wait_ms: 10_000 },
  }
  const { body } = await route.handle(httpRequest(request as object as HttpRequest))
  expect(JSON.parse(String(body)).jobs).toMatchObject(
    ids.slice(0, 2).map((id) => ({ id, payload, attempt: 1 })),
  )
  expect(submit).toHaveBeenCalledTimes(2)
  expect(show(ids[2])).toMatchObject({ state: 'waiting' })
})

it("skips each page of other users' queues in a time slice of its own", async () => {
  const { call, replyToAll } = setUp()
  const user = newUser()
  await call(1, 'GET /v1/queues', { isVisible: () => false }, user)
  for (const name of ['a', 'b']) await replyToAll({ kind: 'queues', states: [{ name }], hasMore: true })
  expect(user.nextSlice).toHaveBeenCalledTimes(2)
})

it.each([
  ['delete', 0],
  ['cancel', 5],
])('a bulk %s skips a job that was replaced after it matched (age: %i ms)', async (action, ageMs) => {
  startQueue()
  const debounced = { deduplicationId: 'acme', debounces: true }
  const [id] = enqueue({ ...debounced, payload: '"old"' }, { deduplicationId: 'b', payload: '"old"' })
  fixture.pass(ageMs)
  const routes = jobService.code().routes!({
    isUnused: async () => false,
    query: async (_route: string, query: JobQuery) => fixture.query(query),
    async submit(_route: string, command: JobCommand) {
      enqueue({ ...debounced, payload: '"new"' })
      return fixture.execute(command)
    },
  } as never)
  const request = { parameters: { queue }, body: { action, search: 'old', cursor: '' } }
  const route = routes.find(({ path }) => path.endsWith('/job-actions'))!
  const { body } = await route.handle(httpRequest(request as object as HttpRequest))
  expect(show(id)).toMatchObject({ state: 'waiting', payload: 'new' })
  expect(JSON.parse(String(body))).toMatchObject({ changed: 1, skipped: 1 })
})
