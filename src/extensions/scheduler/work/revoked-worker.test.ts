import { expect, it } from 'vitest'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { HttpRequest } from '../../../base/http-route.ts'
import { NEW_WORK } from '../run-book.ts'
import type { Schedules } from '../schedules.ts'
import type { WorkCommand } from './work-command.ts'
import { workRoutes } from './work-routes.ts'

it('returns a run to the queue if the worker lost its permission while it waited', async () => {
  const commands: string[] = []
  const run = { id: 'report@2026-01-01T00:00:00.000Z', forMs: 0, work: NEW_WORK }
  const submit = async ({ work }: { readonly work: WorkCommand }) => {
    commands.push(work.kind)
    return { kind: 'taken', run, target: { value: 'private' } }
  }
  const [take] = workRoutes({ environment: new ManualEnvironment(), submit } as unknown as Schedules)
  const isAllowed = () => commands.length === 0
  const response = await take!.handle({
    principal: { name: 'ann', scope: null },
    clientHost: '',
    may: isAllowed,
    sees: isAllowed,
    parameters: { worker: 'reports' },
    query: {},
    body: { owner: '', lease_ms: 1_000, wait_ms: 1_000 },
    aborted: new AbortController().signal,
  } satisfies HttpRequest)
  expect(response.status).toBe(403)
  expect(commands).toEqual(['take', 'leave'])
})
