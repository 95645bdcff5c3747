import type { Erasure } from '../../model/broker/erasure.ts'
import { HISTORY_TOPICS } from '../../security/protected-topics.ts'
import type { MetadataNode } from '../metadata/metadata-node.ts'
import { isRetentionHeld } from '../metadata/retention-hold.ts'

/**
 * Returns when retention will have deleted what each history topic, including the audit log, had at the time of a
 * request. Retention deletes whole segments, so `segment.ms` counts too. `expiresMs` is null without a time limit,
 * and while retention is on hold.
 */
export function historyExpiry(
  metadata: MetadataNode,
  { createdMs }: Erasure,
): { topic: string; expiresMs: number | null }[] {
  return [...HISTORY_TOPICS].flatMap((name) => {
    const topic = metadata.image.topics.get(name)
    if (topic === undefined) return []
    const { retentionMs, segmentMs } = metadata.topicConfig(topic)
    const expiresMs = createdMs + retentionMs + segmentMs
    const isLimited =
      retentionMs >= 0 && !isRetentionHeld(metadata.image) && !Number.isNaN(new Date(expiresMs).getTime())
    return [{ topic: name, expiresMs: isLimited ? expiresMs : null }]
  })
}
