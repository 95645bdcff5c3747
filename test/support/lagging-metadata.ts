import { vi } from 'vitest'
import { MetadataFollower } from '../../src/broker/cluster/metadata-follower.ts'

/** Starts a broker that joins a cluster. Its `follower` can be paused, so that it hears of no change of the metadata until that resumes. */
export async function startedWithFollower<Started>(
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
