import { unpack } from 'msgpackr'
import { expect, it } from 'vitest'
import { FakeKeyspaceCluster } from '../../../../test/support/fakes/fake-keyspace-cluster.ts'
import { adapterCodec } from '../../../state-machine/service/adapter/adapter-event.ts'
import { keyspaceCodec } from './keyspace-event.ts'

it("deduplicates a batch below level 2 with the previous release's record", async () => {
  const cluster = new FakeKeyspaceCluster()
  cluster.featureLevel = 1
  cluster.faults.push((command) => {
    cluster.deliver(command)
    cluster.checkpoint()
    cluster.failOver()
    return { rejected: 'unavailable' }
  })
  expect(await cluster.until(cluster.connect().send('INCR n'))).toBe(':1')
  const { key, value, headers } = adapterCodec(keyspaceCodec).encode(cluster.log[0]!)
  expect([String(key), headers]).toEqual(['r', undefined])
  expect(unpack(value!)).toEqual({
    sender: expect.any(String),
    sequence: 1,
    result: expect.objectContaining({ kind: 'batch', replies: [[':1\r\n']] }),
  })
})
