import { beforeEach, expect, it, onTestFinished, vi } from 'vitest'
import { fakeServiceContext } from '../../../../../test/support/fakes/service-context.ts'
import { limitedMemory } from '../../../../../test/support/fakes/service-memory-budget.ts'
import {
  change,
  counts,
  enqueue,
  enqueueCommand,
  fixture,
  idsOf,
  MINUTE,
  many,
  put,
  queue,
  report,
  show,
  startQueue,
  take,
} from '../../../../../test/support/fixtures/queue-fixture.ts'
import { unlimitedMemory } from '../../../../state-machine/service/memory-budget.ts'
import { JobChanges } from '../job-changes.ts'
import { JobTable } from '../job-table.ts'
import { LeaseIndex } from '../leases/lease-index.ts'
import { type QueueEvent, QueueStore } from '../queue-store.ts'
import { resolveDependencies } from './resolve-dependencies.ts'

beforeEach(() => startQueue())

const statesOf = (ids: readonly string[]) => ids.map((id) => show(id).state)
const enqueueChain = () => enqueue({}, { dependsOn: ['#0'] }, { dependsOn: ['#1'] })

it('starts a job when all of its dependencies have completed and its delay has passed', () => {
  const [first, second] = enqueue({}, {})
  const ids = enqueue({ dependsOn: [first!, second!, first!] }, { dependsOn: [first!], delayMs: MINUTE })
  const jobs = take()
  report('complete', jobs.slice(0, 1))
  fixture.restart()
  expect(statesOf(ids)).toEqual(['blocked', 'delayed'])
  report('complete', jobs.slice(1))
  expect(idsOf(take())).toEqual([ids[0]])
  expect(statesOf(enqueue({ dependsOn: [first!] }))).toEqual(['waiting'])
})

it('adds no delay to a dependent if the clock has stepped back', () => {
  const ids = enqueueChain()
  const jobs = take()
  fixture.wallMs -= MINUTE / 2
  report('complete', jobs)
  expect(statesOf(ids)).toEqual(['completed', 'waiting', 'blocked'])
})

it.each([
  ['fails', () => report('fail', take(), { isRetryable: false }), 'failed', 'DependencyFailed'],
  ['is cancelled', (id: string) => change('cancel', id), 'cancelled', 'DependencyCancelled'],
  ['is deleted', (id: string) => change('delete', id), 'failed', 'DependencyFailed'],
])('ends all dependents of a job that %s', (_how, end, state, errorType) => {
  const [first, ...dependents] = enqueueChain()
  end(first!)
  expect(dependents.map(show)).toMatchObject(Array(2).fill({ state, error_type: errorType, attempt: 0 }))
})

it('cancels many dependents in steps, although retention removes their dependency at once', () => {
  put({ retention_jobs: 0 })
  const [first] = enqueue({}, ...many(900, { dependsOn: ['#0'] }))
  change('cancel', first)
  expect(counts().blocked).toBe(0)
  expect(fixture.samples('millrace_jobs_cancelled_total')).toMatchObject([{ value: 901 }])
})

it('continues a cascade after a failover', () => {
  const [first] = enqueue({}, ...many(900, { dependsOn: ['#0'] }))
  const { length } = fixture.jobs.events
  change('cancel', first)
  fixture.jobs.events.length = length + 2
  fixture.restart()
  expect(counts().cancelled).toBe(901)
})

it('takes several steps for the many finished jobs that a replay finds', () => {
  const queues = new QueueStore(unlimitedMemory(), new LeaseIndex(0), { partition: 0, partitionCount: 1 })
  queues.apply(fixture.jobs.events[0] as QueueEvent)
  const { dependencies } = queues.get(queue)!.jobs
  for (let number = 1; number <= 10_000; number++) dependencies.finished.set(number, 0)
  resolveDependencies(new JobChanges(queues.get(queue)!, fakeServiceContext(fixture.wallMs)))
  expect(dependencies.finished.size).toBe(5_000)
})

it('retries dependents only after their dependencies, which a bulk action does', () => {
  const ids = enqueueChain()
  report('fail', take(), { isRetryable: false })
  expect(change('retry', ids[1])).toMatchObject({ detail: expect.stringContaining(`dependency ${ids[0]}`) })
  fixture.execute({
    kind: 'change-jobs',
    queue,
    action: 'retry',
    ids,
    state: 'failed',
    next: null,
    end: 0,
  })
  expect(statesOf(ids)).toEqual(['waiting', 'blocked', 'blocked'])
  for (const _ of ids) report('complete', take())
  expect(counts().completed).toBe(3)
})

it('keeps a result past its retention until the dependents have completed', () => {
  const memory = limitedMemory(100_000)
  startQueue(memory)
  put({ retention_jobs: 0 })
  const emptyBytes = memory.state.usedBytes
  const ids = enqueueChain()
  report('complete', take(), { result: '7' })
  const jobs = take()
  expect(show(ids[0])).toMatchObject({ state: 'completed', result: 7 })
  report('complete', jobs)
  expect(statesOf(ids)).toEqual([undefined, 'completed', 'waiting'])
  report('complete', take())
  fixture.pass(10_000)
  expect([memory.state.usedBytes, memory.disk.usedBytes]).toEqual([emptyBytes, 0])
})

it.each([
  ['itself', '#1'],
  ['a later job', '#2'],
  ['an unknown job', '65536-zz'],
])('rejects the whole batch if a job depends on %s', (_what, reference) => {
  const command = enqueueCommand({}, { dependsOn: [reference] }, { dependsOn: ['#1'] })
  expect(fixture.execute(command)).toMatchObject({ reason: 'invalid-dependency' })
  expect(counts()).toMatchObject({ waiting: 0, blocked: 0 })
})

it('keeps a failed job while its dependents exist, so that they can be retried', () => {
  put({ failed_retention_jobs: 2 })
  const ids = enqueue({}, ...many(3, { dependsOn: ['#0'] }))
  report('fail', take(), { isRetryable: false })
  expect(statesOf(ids)).toEqual(['failed', undefined, 'failed', 'failed'])
  for (const id of ids) change('retry', id)
  expect(statesOf(ids)).toEqual(['waiting', undefined, 'blocked', 'blocked'])
})

it('deletes a result only when no unfinished job needs it', () => {
  const [first, second] = enqueueChain()
  report('complete', take())
  expect(change('delete', first)).toMatchObject({ reason: 'job-state-conflict' })
  change('cancel', second)
  expect(change('delete', first).kind).toBe('job-changed')
})

it.each(['oldest', 'newest'])(
  'reads shared dependencies in linear time if the %s completes first',
  (order) => {
    const dependsOn = enqueue(...many(200))
    enqueue(...many(10, { dependsOn }))
    const jobs = order === 'oldest' ? take() : take().toReversed()
    const lookups = vi.spyOn(JobTable.prototype, 'stageOf')
    onTestFinished(() => lookups.mockRestore())
    for (const job of jobs) report('complete', [job])
    expect(counts().waiting).toBe(10)
    expect(lookups.mock.calls.length).toBeLessThan(5 * 200 * 10)
  },
)

it('rejects jobs whose dependencies do not fit into memory', () => {
  startQueue(limitedMemory(100_000))
  const dependsOn = enqueue(...many(50))
  expect(fixture.execute(enqueueCommand(...many(30, { dependsOn })))).toMatchObject({
    reason: 'too-many-jobs',
  })
  expect(enqueue(...many(30))).toHaveLength(30)
})

it.each([true, false])(
  'keeps the dependencies of a job that is debounced (in its own batch: %s)',
  (isSameBatch) => {
    const replacement = { deduplicationId: 'a', debounces: true, payload: '2' }
    const jobs = [{}, {}, { deduplicationId: 'a', dependsOn: ['#1', '#0'] }]
    const [first, second, id] = enqueue(...jobs, ...(isSameBatch ? [replacement] : []))
    if (!isSameBatch) enqueue(replacement)
    expect(show(id)).toMatchObject({ state: 'blocked', payload: 2, depends_on: [first, second] })
  },
)
