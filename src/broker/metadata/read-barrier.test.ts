import { expect, test } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { startMetadataNode } from '../../../test/support/fixtures/metadata-fixture.ts'
import { type Deferred, deferred, promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { NO_OP_COMMAND } from './metadata-command.ts'
import { MetadataState } from './metadata-image.ts'
import { ReadBarrier } from './read-barrier.ts'

function createFixture() {
  const environment = new ManualEnvironment()
  const requests: Deferred<boolean>[] = []
  const barrier = new ReadBarrier(new MetadataState('cluster', 1), environment, () => {
    requests.push(deferred<boolean>())
    return requests.at(-1)!.promise
  })
  return { environment, requests, barrier }
}

test('callers never share a request that started before them, but share the next one', async () => {
  const { requests, barrier } = createFixture()
  const passes = [barrier.pass(), barrier.pass(), barrier.pass()]
  requests[0]!.resolve(true)
  await promisesSettled()
  requests[1]!.resolve(false)
  expect(await Promise.all(passes)).toEqual([true, false, false])
  expect(requests).toHaveLength(2)
})

test('absence is unknown while the controller does not respond, and confirmed once it does', async () => {
  const { environment, requests, barrier } = createFixture()
  const timedOut = barrier.isAbsent(() => undefined)
  environment.advance(2_000)
  expect(await timedOut).toBeNull()
  const confirmed = barrier.isAbsent(() => undefined)
  requests[1]!.resolve(true)
  expect(await confirmed).toBe(true)
})

test('an entry that arrives with the barrier is not absent', async () => {
  const { requests, barrier } = createFixture()
  let entry: string | undefined
  const isAbsent = barrier.isAbsent(() => entry)
  entry = 'orders'
  requests[0]!.resolve(true)
  expect(await isAbsent).toBe(false)
})

test('a controller whose disk is full serves barriers for as long as it leads', async () => {
  const log = new MemoryMachineLog()
  const node = await startMetadataNode(log)
  log.setRejection('unavailable')
  expect(await node.submit(NO_OP_COMMAND)).not.toHaveProperty('rejected')
  log.confirmation = Promise.resolve(false)
  expect(await node.submit(NO_OP_COMMAND)).toHaveProperty('rejected')
})
