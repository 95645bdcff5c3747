import { batchBytes, LOG_OVERHEAD_BYTES, validateBatchHeader } from '../../protocol/record-batch.ts'
import { StoreError } from '../../storage/objects/object-store.ts'

/**
 * Splits a byte stream into record batches and validates each batch header. `name` identifies the partition
 * in errors.
 * @throws StoreError `corrupt`
 */
export async function* splitBatches(
  chunks: AsyncIterable<Buffer> | Iterable<Buffer>,
  name: string,
): AsyncGenerator<Buffer> {
  const invalid = () =>
    new StoreError('corrupt', `the backup of partition ${name} is corrupt: a record batch is invalid`)
  /** The start of a batch that continues in the next chunk. */
  let pending: Buffer[] = []
  let pendingBytes = 0
  let neededBytes = LOG_OVERHEAD_BYTES
  for await (const chunk of chunks) {
    let rest = chunk
    while (pendingBytes + rest.length >= neededBytes) {
      const missing = neededBytes - pendingBytes
      const bytes = pendingBytes === 0 ? rest : Buffer.concat([...pending, rest.subarray(0, missing)])
      if (neededBytes === LOG_OVERHEAD_BYTES) {
        neededBytes = batchBytes(bytes, 0)
        if (neededBytes <= LOG_OVERHEAD_BYTES) throw invalid()
        continue
      }
      const batch = bytes.subarray(0, neededBytes)
      if (validateBatchHeader(batch, 0, batch.length) !== null) throw invalid()
      yield batch
      rest = rest.subarray(missing)
      pending = []
      pendingBytes = 0
      neededBytes = LOG_OVERHEAD_BYTES
    }
    if (rest.length > 0) pending.push(rest)
    pendingBytes += rest.length
  }
  if (pendingBytes > 0) throw invalid()
}
