import { beforeEach, expect, it } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import {
  change,
  counts,
  enqueue,
  fixture,
  MINUTE,
  many,
  put,
  queue,
  report,
  show,
  startQueue,
  take,
} from '../../../../test/support/fixtures/queue-fixture.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { jobService } from '../service.ts'
import type { JobCommand, JobQuery } from '../state/job-commands.ts'

beforeEach(() => startQueue())

async function send(body: object) {
  const routes = jobService.code().routes!({
    isUnused: async () => false,
    query: async (_route: string, query: JobQuery) => fixture.query(query),
    submit: async (_route: string, command: JobCommand) => fixture.execute(command),
  } as never)
  const request = { parameters: { queue }, body: { ...body, cursor: '' } }
  const route = routes.find(({ path }) => path.endsWith('/job-actions'))!
  return JSON.parse(String((await route.handle(httpRequest(request as object as HttpRequest))).body))
}

/** Resolves to the count of a dry run, and to that of the action which is confirmed after `meanwhile`. */
async function confirm(action: object, meanwhile: () => unknown): Promise<number[]> {
  const { changed, selection } = await send({ ...action, dry_run: true })
  fixture.pass(1_000)
  meanwhile()
  return [changed, (await send({ ...action, selection })).changed]
}

const fail = (countMax: number, isRetryable = false) =>
  report('fail', take({ countMax }), { isRetryable, error: 'down' })

it.each(['delete', 'cancel', 'promote'])(
  'does not %s jobs that are enqueued after the dry run',
  async (action) => {
    enqueue(...many(5, { delayMs: MINUTE }))
    expect(await confirm({ action }, () => enqueue(...many(40, { delayMs: MINUTE })))).toEqual([5, 5])
  },
)

it.each([
  [{ action: 'retry' }, false],
  [{ action: 'delete', state: 'failed' }, false],
  [{ action: 'delete', search: 'down' }, false],
  [{ action: 'delete', error_type: '' }, false],
  [{ action: 'cancel', state: 'delayed' }, true],
  [{ action: 'promote' }, true],
])('does not apply %j to jobs that fail after the dry run', async (action, isRetryable) => {
  enqueue(...many(45))
  fail(5, isRetryable)
  expect(await confirm(action, () => fail(40, isRetryable))).toEqual([5, 5])
})

it('does not change jobs that start, or that an operator retries, after the dry run', async () => {
  const [failed] = enqueue(...many(3))
  fail(1)
  take({ countMax: 1 })
  expect(await confirm({ action: 'delete', state: 'running' }, () => take())).toEqual([1, 1])
  expect(await confirm({ action: 'cancel' }, () => change('retry', failed))).toEqual([1, 1])
  expect(show(failed).state).toBe('waiting')
})

it('deletes the counted jobs even if they have started, but not a payload that has replaced one', async () => {
  put({ concurrency: 2 })
  const debounced = { deduplicationId: 'a', debounces: true }
  enqueue({}, {}, debounced)
  expect(await confirm({ action: 'delete' }, () => [take(), enqueue(debounced)])).toEqual([3, 2])
  expect(counts()).toMatchObject({ waiting: 1, running: 0 })
})
