import { expect, it } from 'vitest'
import { promisesSettled } from '../../../test/support/turns.ts'
import { WaitingRoomRig } from '../../../test/support/waiting-rooms.ts'
import { ANONYMOUS } from '../../base/access.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { locks } from './system.ts'
import { Withdrawals } from './withdrawals.ts'

it('a request that failed on a full disk does not hold the lock once there is space again', async () => {
  const rig = await WaitingRoomRig.start({}, locks.another())
  const acquire = async (name: string) => {
    const sent = {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"ttl_ms":3600000}',
    }
    return (await fetch(`${rig.broker.httpUrl}/v1/locks/${name}`, sent)).status
  }
  expect(await rig.done(acquire('other'))).toBe(200)
  let failedWrites = 0
  rig.broker.fileSystem.onOperation = ({ kind, path }) =>
    kind === 'write' && path.includes('__millrace_locks') && ++failedWrites > 0 ? 'no-space' : null
  const failed = acquire('job')
  while (failedWrites === 0) await rig.settle()
  await rig.pass(6_000)
  expect(await rig.done(failed)).toBe(503)
  await rig.pass(40_000)
  rig.broker.fileSystem.onOperation = () => null
  await rig.pass(6_000)
  expect(await rig.done(acquire('job'))).toBe(200)
  await rig.stop()
})

it('only the oldest withdrawal is retried during an outage, and all are sent after it', async () => {
  const environment = new ManualEnvironment()
  let sent: string[] = []
  let isAvailable = false
  const withdrawals = new Withdrawals(async ({ id }) => {
    sent.push(id)
    return isAvailable ? { kind: 'released' } : { refused: 'unavailable' }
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
