import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import type { WorkCommand } from '../state/commands.ts'
import { INITIAL_WORK_STATE } from '../state/runs/run-store.ts'
import type { SchedulerFacade } from './scheduler-facade.ts'
import { scheduleWorkerRoutes } from './worker-routes.ts'

it('returns a run to the queue if the worker lost its permission while it waited', async () => {
  const commands: string[] = []
  const run = { id: 'report@2026-01-01T00:00:00.000Z', scheduledMs: 0, work: INITIAL_WORK_STATE }
  const submit = async ({ work }: { readonly work: WorkCommand }) => {
    commands.push(work.kind)
    return { kind: 'leased', run, target: { value: 'private' } }
  }
  const [take] = scheduleWorkerRoutes({
    environment: new ManualEnvironment(),
    submit,
  } as unknown as SchedulerFacade)
  const isAllowed = () => commands.length === 0
  const response = await take!.handle({
    principal: { name: 'ann', scope: null },
    clientHost: '',
    isAllowed,
    isVisible: isAllowed,
    parameters: { worker: 'reports' },
    query: {},
    body: { owner: '', lease_ms: 1_000, wait_ms: 1_000 },
    aborted: new AbortController().signal,
  } satisfies HttpRequest)
  expect(response.status).toBe(403)
  expect(commands).toEqual(['take', 'withdraw'])
})
