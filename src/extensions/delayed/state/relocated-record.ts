import { getOrCreate } from '../../../base/collections.ts'
import { type Uuid, uuidFromString, uuidToString } from '../../../base/uuid.ts'
import { COPY_OF_HEADER } from '../../../model/formats/record-origin.ts'
import type { RecordCursor } from '../../../protocol/records.ts'
import type { SourceDigest } from '../../../state-machine/service/input/source-digest.ts'
import type {
  EffectRecord,
  FoundRecord,
  PartitionId,
} from '../../../state-machine/service/service-machine.ts'
import { DELAYED_COPIES_TOPIC } from '../manifest.ts'
import type { DelayedEvent } from './delayed-event.ts'

/**
 * Maximum copies of delayed records that are summarized for the state machine at once, which keeps its work
 * to a few milliseconds.
 */
const RECORDS_MAX = 4_000

/** Builds the copy of a delayed record, with a last header that identifies the original. */
export function toCopiedRecord(
  { key, value, headers = [] }: EffectRecord,
  { topicId, partition }: PartitionId,
  offset: number,
): EffectRecord {
  const location = Buffer.from(`${uuidToString(topicId)}/${partition}/${offset}`)
  return { key, value, headers: [...headers, { key: COPY_OF_HEADER, value: location }] }
}

/**
 * Returns a delayed record as it was produced. Strips the `copy-of` header if the record was read from the
 * copies topic.
 */
export function toOriginalRecord(found: FoundRecord): FoundRecord {
  return found.topic === DELAYED_COPIES_TOPIC ? { ...found, headers: found.headers.slice(0, -1) } : found
}

/**
 * Summarizes records of the copies topic as `copied` events, which map each original's offset to its copy's
 * offset. The events go to the state machine with the same partition number.
 */
export class CopiesDigest implements SourceDigest {
  readonly #copiesPartition: PartitionId
  readonly #offsetsByQueue = new Map<string, number[]>()
  #count = 0

  constructor(copiesPartition: PartitionId) {
    this.#copiesPartition = copiesPartition
  }

  add(record: RecordCursor): boolean {
    if (this.#count === RECORDS_MAX) return false
    this.#count++
    while (record.nextHeader());
    const { headerValuePosition, headerValueLength } = record
    const location = record.bytes.latin1Slice(headerValuePosition, headerValuePosition + headerValueLength)
    const end = location.lastIndexOf('/')
    const offsets = getOrCreate(this.#offsetsByQueue, location.slice(0, end), () => [])
    offsets.push(Number(location.slice(end + 1)), record.offset)
    return true
  }

  partOf(partition: number): readonly DelayedEvent[] | undefined {
    if (partition !== this.#copiesPartition.partition) return undefined
    return [...this.#offsetsByQueue].map(([queue, offsets]) => {
      const [topicId, index] = queue.split('/')
      const id = { topicId: uuidFromString(topicId!) as Uuid, partition: Number(index) }
      return { kind: 'copied', queue: id, copies: { id: this.#copiesPartition, offsets } }
    })
  }
}
