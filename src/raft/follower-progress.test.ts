import { expect, it } from 'vitest'
import { FollowerProgress } from './follower-progress.ts'

const at = (offset: number) => ({ term: 1, minor: 0, offset })

it('probes a restarted follower at its previous match position if it acknowledges a lower one', () => {
  const progress = new FollowerProgress(at(0))
  progress.recordAck(at(24))
  expect(progress.isReplicating).toBe(true)
  // The follower restarts, and responds to a heartbeat before it receives the probe.
  progress.becomeProbe(at(24))
  progress.recordSent(at(24), 0)
  progress.recordAck(at(0))
  expect(progress).toMatchObject({ match: at(24), next: at(24), isReplicating: false, canSend: true })
  progress.recordSent(at(24), 0)
  progress.recordAck(at(24))
  expect(progress.isReplicating).toBe(true)
})
