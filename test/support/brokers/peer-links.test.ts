import { afterEach, expect, it } from 'vitest'
import { nodeNetwork } from '../../../src/base/node-network.ts'
import { PeerFixture, type TestPeer } from '../fixtures/peer-fixture.ts'
import { settled, until } from '../runtime/wait.ts'
import { PeerLinks } from './peer-links.ts'

const KIND = 16
const links = new PeerLinks()
afterEach(() => links.close())

const receivedBy = ({ frames }: TestPeer): unknown[] => frames.map(({ fields }) => (fields as unknown[])[0])

it('holds back one direction of a blocked link, and delivers everything when it is unblocked', async () => {
  const fixture = new PeerFixture()
  const { environment } = fixture
  const one = await fixture.start(1, { network: nodeNetwork, host: '127.0.0.1' })
  const two = await fixture.start(2, { network: nodeNetwork, host: '127.0.0.1' })
  await links.open(1)
  links.forward(1, one.peers.port)
  one.peers.addPeer(2, '127.0.0.1', two.peers.port)
  two.peers.addPeer(1, '127.0.0.1', Number(links.addressOf(1).split(':')[1]))
  await until(() => one.events.length + two.events.length === 2, { environment })

  links.block(2, 1)
  for (const word of ['a', 'b']) two.peers.send(1, 'control', KIND, [word])
  one.peers.send(2, 'control', KIND, ['c'])
  await until(() => two.frames.length === 1)
  await settled()
  expect([receivedBy(one), receivedBy(two)]).toEqual([[], ['c']])

  links.unblock(2, 1)
  await until(() => one.frames.length === 2)
  expect(receivedBy(one)).toEqual(['a', 'b'])
  expect([one.events, two.events]).toEqual([['+2'], ['+1']])
})
