import { expect, it } from 'vitest'
import { DelayTopicFixture } from '../../../../test/support/fixtures/delay-topic-fixture.ts'
import { promisesSettled } from '../../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../../base/environment.ts'
import { ANONYMOUS } from '../../../model/security/access-control.ts'
import { lockService } from '../service.ts'
import { LockWithdrawalQueue } from './abandoned-request-queue.ts'

it('a request that failed on a full disk does not hold the lock once there is space again', async () => {
  const fixture = await DelayTopicFixture.start({}, lockService.clone())
  const acquire = async (name: string) => {
    const sent = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"ttl_ms":3600000}',
    }
    return (await fetch(`${fixture.broker.httpUrl}/v1/locks/${name}`, sent)).status
  }
  expect(await fixture.done(acquire('other'))).toBe(200)
  let failedWrites = 0
  fixture.broker.fileSystem.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('__millrace_locks') && ++failedWrites > 0 ? 'no-space' : null
  const failed = acquire('job')
  while (failedWrites === 0) await fixture.settle()
  await fixture.pass(6_000)
  expect(await fixture.done(failed)).toBe(503)
  await fixture.pass(40_000)
  fixture.broker.fileSystem.onOperation = () => null
  await fixture.pass(6_000)
  expect(await fixture.done(acquire('job'))).toBe(200)
  await fixture.stop()
})

it('only the oldest withdrawal is retried during an outage, and all are sent after it', async () => {
  const environment = new ManualEnvironment()
  let sent: string[] = []
  let isAvailable = false
  const withdrawals = new LockWithdrawalQueue(async ({ id }) => {
    sent.push(id)
    return isAvailable ? { kind: 'released' } : { rejected: 'unavailable' }
  }, environment)
  const ids = ['1', '2', '3']
  for (const id of ids)
    withdrawals.add({ name: id, id, owner: '', data: '', limit: 1, ttlMs: 1_000, delayMs: 0 }, ANONYMOUS)
  const retry = async () => {
    await promisesSettled()
    sent = []
    environment.advance(100)
    await promisesSettled()
    return sent
  }
  expect(await retry()).toEqual(['1'])
  isAvailable = true
  expect(await retry()).toEqual(ids)
  expect(await retry()).toEqual([])
})
