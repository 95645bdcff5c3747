import type { Environment } from '../../base/environment.ts'
import { boundedString, integerInRange, objectOf } from '../../base/peer-schemas.ts'
import { sleep } from '../../base/timing.ts'
import { REDRIVE_IN_PLACE_LEVEL, type RedriveProgress } from '../../model/broker/redrive.ts'
import { redriveGroupId } from '../../model/formats/dead-letter-topics.ts'
import { REDRIVE_METADATA_BYTES_MAX, RedrivenOffsets } from '../../model/formats/redriven-offsets.ts'
import type { GroupCoordinator } from '../coordinator/group-coordinator.ts'
import { releaseLevelOf } from '../metadata/features.ts'
import { OFFSETS_TOPIC } from '../metadata/internal-topics.ts'
import { type LeaderRouting, registerLeaderQuery } from './partition-leader-query.ts'

/** A partition of a dead-letter topic, and the `RedrivenOffsets` to add to its progress. */
interface Update {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

const UPDATE = objectOf<Update>({
  topic: boundedString(249),
  partition: integerInRange(0),
  offset: integerInRange(0),
  metadata: boundedString(REDRIVE_METADATA_BYTES_MAX),
})
const RETRY_DELAY_MS = 100
const TIMEOUT_MS = 10_000

/** Serves the redrive progress that this broker coordinates, and returns the access to that of the whole cluster. */
export function registerRedriveProgress(
  dependencies: LeaderRouting & { readonly coordinator: GroupCoordinator; readonly environment: Environment },
): RedriveProgress {
  const { coordinator, metadata, environment } = dependencies
  const query = registerLeaderQuery(dependencies, 'update-redrive-progress', UPDATE, async (_, update) => {
    const { topic, partition } = update
    const groupId = redriveGroupId(topic)
    const topicId = metadata.image.topics.get(topic)?.id
    if (topicId === undefined) return null
    if (update.offset > 0 || update.metadata !== '') {
      const reply = await coordinator.commitByName({
        kind: 'commit',
        groupId,
        generation: -1,
        memberId: '',
        instanceId: null,
        retentionMs: -1,
        isMerged: true,
        offsets: [{ ...update, topicId, leaderEpoch: -1 }],
      })
      if ('rejected' in reply || reply.error !== 'NONE') return null
    }
    const topics = [{ topic, partitions: [partition] }]
    const reply = await coordinator.fetchOffsets({
      kind: 'fetch-offsets',
      groupId,
      topics,
      requireStable: false,
    })
    return 'rejected' in reply ? null : (reply.topics[0]?.partitions[0] ?? null)
  })
  const isEnabled = () => releaseLevelOf(metadata.image) >= REDRIVE_IN_PLACE_LEVEL

  async function send(
    topic: string,
    partition: number,
    added: RedrivenOffsets,
  ): Promise<RedrivenOffsets | null> {
    const groupId = redriveGroupId(topic)
    const topicId = metadata.image.topics.get(OFFSETS_TOPIC)?.id
    const index = coordinator.host.partitionOf(groupId)
    if (topicId === undefined || index === null) return null
    // An older broker does not serve the request.
    if (!isEnabled() && !coordinator.host.isLeaderFor(groupId)) return null
    const update = { topic, partition, offset: added.firstPending, metadata: added.metadata }
    const stored = await query({ topicId, partition: index }, update)
    return stored && new RedrivenOffsets(Math.max(0, stored.offset), stored.metadata)
  }

  return {
    get isEnabled() {
      return isEnabled()
    },
    read: (topic, partition) => send(topic, partition, new RedrivenOffsets(0)),
    async update(topic, partition, offsets) {
      const added = new RedrivenOffsets(0)
      added.addEach(offsets)
      const deadlineMs = environment.monotonicMs() + TIMEOUT_MS
      do {
        await coordinator.host.ensureTopic()
        const stored = await send(topic, partition, added)
        if (stored !== null) return stored
        await sleep(environment, RETRY_DELAY_MS)
      } while (environment.monotonicMs() < deadlineMs)
      return null
    },
  }
}
