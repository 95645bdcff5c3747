import { expect, it } from 'vitest'
import type { HttpRequest } from '../../../endpoint/http-route.ts'
import { QueueFacade } from './queue-facade.ts'

it('sends nothing to the leader before a rolling upgrade is finalized', async () => {
  const queues = new QueueFacade({ isAtLevel: () => false } as never, null as never)
  const request = {} as HttpRequest
  const error = /503.*require millrace.version/
  await expect(
    queues.submit({ kind: 'put-queue', queue: 'a', settings: {} }, 'queue', request),
  ).rejects.toThrow(error)
  await expect(queues.query({ kind: 'show-queue', queue: 'a' }, 'queue', request)).rejects.toThrow(error)
  const page = { prefix: '', after: '', limit: 1 }
  expect((await queues.query({ kind: 'list-queues', page }, 'queues', request)).states).toEqual([])
})
