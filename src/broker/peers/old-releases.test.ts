import { expect, test } from 'vitest'
import { PEER_PORT, PeerRig } from '../../../test/support/peer-rig.ts'

test.each([
  ['smaller', 1, 2],
  ['larger', 2, 1],
])(
  'a broker whose release lacks something is let go when the cluster uses that, and refused with the reason from then on: that with the %s number',
  async (_which, older, newer) => {
    const rig = new PeerRig()
    let isUsed = false
    const featuresFault = (features: readonly string[]) =>
      isUsed && !features.includes('second') ? 'start a newer one' : null
    const old = await rig.start(older)
    const recent = await rig.start(newer, { features: ['first', 'second'], featuresFault })
    old.peers.meet(newer, recent.host, PEER_PORT)
    recent.peers.meet(older, old.host, PEER_PORT)
    await rig.pass(500)
    recent.peers.judgeAgain()
    expect([old.events, recent.events]).toEqual([[`+${newer}`], [`+${older}`]])
    isUsed = true
    recent.peers.judgeAgain()
    await rig.pass(2000)
    expect(old.peers.isConnected(newer) || recent.peers.isConnected(older)).toBe(false)
    expect(old.events.slice(0, 3)).toEqual([`+${newer}`, `-${newer}`, 'too old'])
    expect(old.lines.join()).toMatch(`node ${older} runs a release that is too old: start a newer one`)
  },
)
