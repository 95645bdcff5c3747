import { expect, test } from 'vitest'
import { PEER_PORT, PeerFixture } from '../../../test/support/fixtures/peer-fixture.ts'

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
