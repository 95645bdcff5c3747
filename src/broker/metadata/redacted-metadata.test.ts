import { expect, it } from 'vitest'
import { isBatchCrcValid } from '../../protocol/record-batch.ts'
import { EventBatcher } from '../../state-machine/event-batcher.ts'
import { decodeEvents } from '../../state-machine/log-replay.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { CLUSTER_KEY_ENTRY, redactMetadata } from './redacted-metadata.ts'

function eventsWith(secret: string): MetadataEvent[] {
  const entry = { resource: 'access', name: CLUSTER_KEY_ENTRY } as const
  const texts = ['key', 'decoy'].map((name) => [name, secret] as const)
  return [
    { kind: 'configs-changed', resource: 'group', name: CLUSTER_KEY_ENTRY, changes: [['a', 'kept']] },
    { kind: 'configs-changed', ...entry, changes: [...texts, ['removed', null]] },
    { kind: 'producer-ids-allocated', brokerId: 1, end: 1_000 },
    { kind: 'configs-checkpoint', ...entry, configs: texts },
  ]
}

function batchOf(events: readonly MetadataEvent[]): Buffer {
  const batches = new EventBatcher(metadataEventCodec, 10_000)
  batches.add(events, 0)
  return batches.drain()[0]!
}

it('removes the cluster key from changes and checkpoints, and leaves the original batches as they are', () => {
  const batch = batchOf(eventsWith('secret'))
  const original = Buffer.concat([batch, batch])
  const second = redactMetadata(original)!.subarray(batch.length)
  const events = decodeEvents(second, metadataEventCodec)
  expect(events).toEqual(eventsWith('******'))
  expect(isBatchCrcValid(second, 0)).toBe(true)
  expect(original).toEqual(Buffer.concat([batch, batch]))
})

it('returns null for a corrupt batch', () => {
  const batch = batchOf(eventsWith('secret').slice(1, 2))
  expect(redactMetadata(batch.subarray(0, 5))).toBeNull()
  batch[batch.indexOf(CLUSTER_KEY_ENTRY)]! ^= 1
  expect(redactMetadata(batch)).toBeNull()
})
