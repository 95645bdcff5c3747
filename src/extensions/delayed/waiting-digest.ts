import { uuidToString } from '../../base/uuid.ts'
import type { SourceDigest } from '../../machine/system/source-digest.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { DeliveryHeaders } from '../../protocol/delivery.ts'
import type { RecordCursor } from '../../protocol/records.ts'
import type { WaitingEvent } from './delayed-event.ts'

/** Some milliseconds of work for the machine. */
const RECORDS_MAX = 4_000

/** The key of the machine that answers for a partition of a waiting room. */
export function roomKey({ topicId, partition }: PartitionId): string {
  return `${uuidToString(topicId)}:${partition}`
}

/** A digest of records of a waiting room: where each lies, when it is due, and the `schedule-id` that it has brought. */
export class WaitingDigest implements SourceDigest {
  readonly #topic: string
  readonly #room: PartitionId
  readonly #machine: number
  readonly #headers = new DeliveryHeaders()
  readonly #rows: number[] = []
  readonly #ids: (number | string)[] = []
  #count = 0

  constructor(topic: string, room: PartitionId, machineOf: (key: string) => number) {
    this.#topic = topic
    this.#room = room
    this.#machine = machineOf(roomKey(room))
  }

  add(record: RecordCursor): boolean {
    if (this.#count === RECORDS_MAX) return false
    this.#count++
    const headers = this.#headers
    headers.reset()
    if (record.headerCount > 0)
      while (record.nextHeader())
        headers.take(
          record.bytes,
          record.headerKeyPosition,
          record.headerKeyLength,
          record.headerValuePosition,
          record.headerValueLength,
        )
    const dueMs = headers.dueMs(record.timestamp)
    if (dueMs !== Number.POSITIVE_INFINITY) this.#rows.push(record.offset, dueMs)
    if (headers.scheduleId !== null) this.#ids.push(record.offset, headers.scheduleId)
    return true
  }

  partOf(partition: number): readonly WaitingEvent[] | undefined {
    if (partition !== this.#machine || this.#count === 0) return undefined
    return [{ kind: 'waiting', room: this.#room, topic: this.#topic, rows: this.#rows, ids: this.#ids }]
  }
}
