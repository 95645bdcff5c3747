import { expect, test } from 'vitest'
import { PEER_PORT, PeerFixture } from '../../../test/support/fixtures/peer-fixture.ts'
import { uuidFromRandom } from '../../base/uuid.ts'

test('a newer process with a cloned data directory fences the older process until it exits', async () => {
  const fixture = new PeerFixture()
  const directoryId = uuidFromRandom(fixture.environment.randomBytes(16))
  const broker1 = await fixture.start(1)
  const broker2 = await fixture.start(2, { directoryId })
  broker2.peers.addPeer(1, broker1.host, PEER_PORT)
  await fixture.pass(100)
  const clone = await fixture.start(2, { directoryId, host: 'copy' })
  clone.peers.addPeer(1, broker1.host, PEER_PORT)
  await fixture.pass(20_000)
  expect(broker1.events).toEqual(['+2', '-2', '+2'])
  expect(clone.peers.isConnected(1)).toBe(true)
  expect(broker2.peers.isConnected(1)).toBe(false)
  expect(broker2.lines.some((line) => line.includes('a newer process is running as node 2'))).toBe(true)
  await clone.peers.close()
  await fixture.pass(2000)
  expect(broker2.peers.isConnected(1)).toBe(true)
})
