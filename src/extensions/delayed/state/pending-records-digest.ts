import type { RecordCursor } from '../../../protocol/records.ts'
import type { SourceDigest } from '../../../state-machine/service/input/source-digest.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { DelayHeaders } from '../delay-header-parser.ts'
import { delayQueueKey } from '../manifest.ts'
import type { RecordsPendingEvent } from './delayed-event.ts'

/**
 * Maximum delayed records that are summarized for the state machine at once, which keeps its work to a few
 * milliseconds.
 */
const RECORDS_MAX = 4_000

/**
 * Summarizes records of a delay topic partition for the state machine: the offset, due time and `schedule-id`
 * of each.
 */
export class PendingRecordsDigest implements SourceDigest {
  readonly #event: RecordsPendingEvent
  readonly #machinePartition: number
  readonly #headers = new DelayHeaders()
  readonly #rows: number[] = []
  readonly #scheduleIds: (number | string)[] = []
  #count = 0

  constructor(topic: string, queue: PartitionId, machineOf: (key: string) => number) {
    this.#event = { kind: 'pending', queue, topic, rows: this.#rows, scheduleIds: this.#scheduleIds }
    this.#machinePartition = machineOf(delayQueueKey(queue))
  }

  add(record: RecordCursor): boolean {
    if (this.#count === RECORDS_MAX) return false
    this.#count++
    const headers = this.#headers
    headers.reset()
    if (record.headerCount > 0)
      while (record.nextHeader())
        headers.readHeader(
          record.bytes,
          record.headerKeyPosition,
          record.headerKeyLength,
          record.headerValuePosition,
          record.headerValueLength,
        )
    const dueMs = headers.dueMs(record.timestamp)
    if (dueMs !== Number.POSITIVE_INFINITY) this.#rows.push(record.offset, dueMs)
    if (headers.scheduleId !== null) this.#scheduleIds.push(record.offset, headers.scheduleId)
    return true
  }

  partOf(partition: number): readonly RecordsPendingEvent[] | undefined {
    if (partition !== this.#machinePartition || this.#count === 0) return undefined
    return [this.#event]
  }
}
