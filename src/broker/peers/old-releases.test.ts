import { expect, test } from 'vitest'
import { PEER_PORT, PeerFixture } from '../../../test/support/fixtures/peer-fixture.ts'
import { uuidFromBytes } from '../../base/uuid.ts'
import { packr } from './frame.ts'
import { encodeHello, MIGRATED_FEATURE, NONCE_BYTES } from './hello.ts'

test.each([
  ['smaller', 1, 2],
  ['larger', 2, 1],
])(
  'disconnects and rejects an old broker with the %s node id once a newer feature is required',
  async (_which, older, newer) => {
    const fixture = new PeerFixture()
    let isUsed = false
    const validateFeatures = (features: readonly string[]) =>
      isUsed && !features.includes('second') ? 'start a newer one' : null
    const old = await fixture.start(older)
    const recent = await fixture.start(newer, {
      features: ['first', 'second'],
      validateFeatures,
    })
    old.peers.addPeer(newer, recent.host, PEER_PORT)
    recent.peers.addPeer(older, old.host, PEER_PORT)
    await fixture.pass(500)
    recent.peers.revalidatePeers()
    expect([old.events, recent.events]).toEqual([[`+${newer}`], [`+${older}`]])
    isUsed = true
    recent.peers.revalidatePeers()
    await fixture.pass(2000)
    expect(old.peers.isConnected(newer) || recent.peers.isConnected(older)).toBe(false)
    expect(old.events.slice(0, 3)).toEqual([`+${newer}`, `-${newer}`, 'too old'])
    expect(old.lines.join()).toMatch(`node ${older} runs a release that is too old: start a newer one`)
  },
)

test('offers version 5, the only one of older releases, unless the data directory was migrated', () => {
  const id = uuidFromBytes(Buffer.alloc(16), 0)
  const hello = {
    clusterId: 'c',
    nodeId: 1,
    directoryId: id,
    incarnation: id,
    channel: 'control',
    pairId: 0,
  } as const
  const rangeOf = (...features: string[]) =>
    packr.unpack(encodeHello({ ...hello, features }, Buffer.alloc(NONCE_BYTES))).slice(0, 2)
  expect([rangeOf(), rangeOf(MIGRATED_FEATURE)]).toEqual([
    [5, 6],
    [6, 6],
  ])
})
