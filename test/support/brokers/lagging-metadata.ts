import { vi } from 'vitest'
import { MetadataFollower } from '../../../src/broker/cluster/metadata-follower.ts'

/**
 * Starts a joining broker and exposes its metadata follower. Pause the follower to make the broker's metadata
 * stale.
 */
export async function startWithFollower<Started>(
  start: () => Promise<Started>,
): Promise<{ readonly started: Started; readonly follower: MetadataFollower }> {
  const spy = vi.spyOn(MetadataFollower.prototype, 'resume')
  try {
    const started = await start()
    return { started, follower: spy.mock.contexts[0] as MetadataFollower }
  } finally {
    spy.mockRestore()
  }
}
