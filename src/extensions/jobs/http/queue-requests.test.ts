import { expect, it } from 'vitest'
import { httpRequest } from '../../../../test/support/fakes/http-request.ts'
import { enqueue, fixture, many, queue, startQueue } from '../../../../test/support/fixtures/queue-fixture.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import type { JobCommand } from '../state/job-commands.ts'
import { submitTake } from './queue-requests.ts'

const WAIT_MS = 10_000

function setUp() {
  startQueue()
  const environment = new ManualEnvironment()
  const waits: number[] = []
  const port = {
    environment,
    featureLevel: 2,
    isUnused: async () => false,
    async submit(_route: string, command: JobCommand) {
      if (command.kind === 'poll') waits.push(command.take!.waitMs)
      return fixture.execute(command)
    },
  }
  let takeCount = 0
  /** Resolves to the wait of each command that one long poll submits. */
  async function longPoll(request = httpRequest({})): Promise<number[]> {
    const id = `${takeCount++}`
    const take = { id, retryId: id, owner: 'w', leaseMs: 30_000, countMax: 1, waitMs: WAIT_MS }
    await submitTake(port as never, { kind: 'poll', queue, reports: [], take }, request)
    return waits.splice(0)
  }
  return { environment, longPoll }
}

it('does not wait for a worker that has already disconnected', async () => {
  const { longPoll } = setUp()
  expect(await longPoll(httpRequest({ aborted: AbortSignal.abort() }))).toEqual([0])
})

it('takes large jobs in one command after the leader has withheld some, for a limited time', async () => {
  const { environment, longPoll } = setUp()
  enqueue(...many(3, { payload: `"${'x'.repeat(40_000)}"` }), {})
  expect([await longPoll(), await longPoll(), await longPoll()]).toEqual([[WAIT_MS, 0], [0], [0]])
  environment.advance(60_000)
  expect(await longPoll()).toEqual([WAIT_MS])
})
