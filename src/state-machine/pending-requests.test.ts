import { expect, it } from 'vitest'
import { ManualEnvironment } from '../base/environment.ts'
import { PendingRequests, type Rejected } from './pending-requests.ts'

it('rejects an uncommitted reply at its deadline despite floating-point rounding', () => {
  const environment = new ManualEnvironment()
  const overloads = { queue: 0, share: 0 }
  const requests = new PendingRequests<string>({
    environment,
    log: { endOffset: 0, highWatermark: 0, confirmLeadership: () => null },
    commitTimeoutMs: 30_000,
    pendingMax: 10,
    overloads,
  })
  const responses: (string | Rejected)[] = []
  // (0.1 + 30000) - 30000 is less than 0.1.
  environment.advance(0.1)
  requests.reply(requests.register((response) => responses.push(response), null)!, 'done', 1)
  environment.advance(29_999)
  expect(responses).toEqual([])
  environment.advance(1)
  expect(responses).toEqual([{ rejected: 'unavailable' }])
})
