import { messagePackCodec } from '../../../state-machine/service/message-pack-codec.ts'
import type { LegacySessionCodec } from '../../../state-machine/service/requests/legacy-sessions.ts'
import { ROW_BYTES } from './job-row.ts'
import { REPORT_RECEIPTS } from './leases/legacy-receipts.ts'
import type { QueueEvent } from './queue-store.ts'

/** The length of a job's row at feature level 1. No stored row is shorter. */
const STORED_ROW_BYTES_MIN = 73

/** A `jobs` event states the length of its rows if that is more than `STORED_ROW_BYTES_MIN`. */
type StoredEvent = QueueEvent & { readonly rowBytes?: number }

/**
 * Returns the codec of the job queues' log, which lets a release append fields to a job's row (ADR 140).
 *
 * In memory, each row has `rowBytes`. A stored event omits the appended bytes that are zero in all its rows, and a
 * replay adds the zeros again. An older release can therefore read an event unless one of its jobs uses a newer field.
 */
export function jobCodec(rowBytes = ROW_BYTES): LegacySessionCodec<QueueEvent> {
  const codec = messagePackCodec<StoredEvent>()
  return {
    ...REPORT_RECEIPTS,
    encode(event) {
      if (event.kind !== 'jobs' || rowBytes === STORED_ROW_BYTES_MIN) return codec.encode(event)
      const storedBytes = usedRowBytes(event.rows, rowBytes)
      const rows = resizeRows(event.rows, rowBytes, storedBytes)
      return codec.encode({
        ...event,
        rows,
        ...(storedBytes > STORED_ROW_BYTES_MIN && { rowBytes: storedBytes }),
      })
    },
    decode(key, value) {
      const event = codec.decode(key, value)
      if (event?.kind !== 'jobs') return event
      const storedBytes = event.rowBytes ?? STORED_ROW_BYTES_MIN
      // Dropping the unknown fields would lose them for good at the next checkpoint.
      if (storedBytes > rowBytes)
        throw new RangeError(
          `a job's row has ${storedBytes} bytes, so a newer release of Millrace has written it`,
        )
      return storedBytes === rowBytes
        ? event
        : { ...event, rows: resizeRows(event.rows, storedBytes, rowBytes) }
    },
  }
}

/** Returns the shortest length that keeps every byte of these rows that is not zero. */
function usedRowBytes(rows: Buffer, rowBytes: number): number {
  let usedBytes = STORED_ROW_BYTES_MIN
  for (let at = 0; at < rows.length; at += rowBytes)
    for (let index = usedBytes; index < rowBytes; index++) if (rows[at + index] !== 0) usedBytes = index + 1
  return usedBytes
}

/** Truncates each row, or pads it with zeros. */
function resizeRows(rows: Buffer, fromBytes: number, toBytes: number): Buffer {
  if (fromBytes === toBytes) return rows
  const rowCount = rows.length / fromBytes
  const keptBytes = Math.min(fromBytes, toBytes)
  const resized = Buffer.alloc(rowCount * toBytes)
  for (let row = 0; row < rowCount; row++)
    rows.copy(resized, row * toBytes, row * fromBytes, row * fromBytes + keptBytes)
  return resized
}
