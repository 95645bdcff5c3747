import { expect, test } from 'vitest'
import { PEER_PORT, PeerRig } from '../../../test/support/peer-rig.ts'
import { uuidFromRandom } from '../../base/uuid.ts'

test('of two processes with copies of one data directory the first stays out once the second has come', async () => {
  const rig = new PeerRig()
  const directoryId = uuidFromRandom(rig.environment.randomBytes(16))
  const one = await rig.start(1)
  const two = await rig.start(2, { directoryId })
  two.peers.meet(1, one.host, PEER_PORT)
  await rig.pass(100)
  const copy = await rig.start(2, { directoryId, host: 'copy' })
  copy.peers.meet(1, one.host, PEER_PORT)
  await rig.pass(20_000)
  expect(one.events).toEqual(['+2', '-2', '+2'])
  expect(copy.peers.isConnected(1)).toBe(true)
  expect(two.peers.isConnected(1)).toBe(false)
  expect(two.lines.some((line) => line.includes('a newer process is running as node 2'))).toBe(true)
})
