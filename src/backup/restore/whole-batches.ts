import { batchBytes, checkBatchShape } from '../../protocol/record-batch.ts'
import { StoreError } from '../store/object-store.ts'

/** Bytes of a batch up to the end of its length. */
const LENGTH_END = 12

/**
 * Splits a stream of bytes into record batches, and checks the shape of each. `name` identifies the partition in
 * errors. @throws StoreError `damaged`
 */
export async function* wholeBatches(pieces: AsyncIterable<Buffer>, name: string): AsyncGenerator<Buffer> {
  const invalid = () =>
    new StoreError('damaged', `the backup of partition ${name} is corrupt: a record batch is invalid`)
  /** The start of a batch that continues in the next piece. */
  let held: Buffer[] = []
  let heldBytes = 0
  let neededBytes = LENGTH_END
  for await (const piece of pieces) {
    let rest = piece
    while (heldBytes + rest.length >= neededBytes) {
      const missing = neededBytes - heldBytes
      const bytes = heldBytes === 0 ? rest : Buffer.concat([...held, rest.subarray(0, missing)])
      if (neededBytes === LENGTH_END) {
        neededBytes = batchBytes(bytes, 0)
        if (neededBytes <= LENGTH_END) throw invalid()
        continue
      }
      const batch = bytes.subarray(0, neededBytes)
      if (checkBatchShape(batch, 0, batch.length) !== null) throw invalid()
      yield batch
      rest = rest.subarray(missing)
      held = []
      heldBytes = 0
      neededBytes = LENGTH_END
    }
    if (rest.length > 0) held.push(rest)
    heldBytes += rest.length
  }
  if (heldBytes > 0) throw invalid()
}
