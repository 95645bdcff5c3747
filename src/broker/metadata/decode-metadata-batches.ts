import { batchBytes } from '../../protocol/record-batch.ts'
import { visitEventBatch } from '../../state-machine/log-replay.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import type { MetadataEvent } from './metadata-event.ts'

/** Decodes the events in whole batches of the metadata log, skipping those before `fromOffset`. */
export function decodeMetadataBatches(bytes: Buffer, fromOffset?: number): MetadataEvent[] {
  const events: MetadataEvent[] = []
  const visitor = { apply: (event: MetadataEvent) => events.push(event) }
  for (let position = 0; position < bytes.length; position += batchBytes(bytes, position)) {
    const batch = bytes.subarray(position, position + batchBytes(bytes, position))
    visitEventBatch(batch, metadataEventCodec, visitor, fromOffset)
  }
  return events
}
