import {
  BATCH_HEADER_BYTES,
  batchBaseOffset,
  batchBytes,
  batchLeaderEpoch,
} from '../../../src/protocol/record-batch.ts'
import type { BrokerHost } from './broker-host.ts'
import { Violation } from './violation.ts'

interface StoredBatch {
  readonly host: string
  readonly bytes: Buffer
}

/**
 * Checks that all replicas of an uncompacted partition store identical bytes for the committed batches from
 * `startOffset` to `endOffset`.
 * @throws Violation
 */
export async function compareReplicas(
  hosts: readonly BrokerHost[],
  partition: string,
  { startOffset, endOffset }: { readonly startOffset: number; readonly endOffset: number },
): Promise<void> {
  const batches = new Map<number, StoredBatch>()
  for (const { name, disk } of hosts) {
    const directory = `/data/${partition}`
    if ((await disk.stat(directory)) === null) continue
    for (const file of await disk.list(directory)) {
      if (!file.endsWith('.log')) continue
      const bytes = disk.peek(`${directory}/${file}`)
      for (let at = 0; at + BATCH_HEADER_BYTES <= bytes.length; ) {
        const batch = bytes.subarray(at, at + batchBytes(bytes, at))
        const offset = batchBaseOffset(bytes, at)
        if (batch.length < BATCH_HEADER_BYTES || offset >= endOffset) break
        at += batch.length
        if (offset < startOffset) continue
        const other = batches.get(offset)
        if (other !== undefined && !other.bytes.equals(batch)) {
          const epochs = `${batchLeaderEpoch(other.bytes, 0)} and ${batchLeaderEpoch(batch, 0)}`
          throw new Violation(
            `${partition}: ${other.host} and ${name} differ at ${offset} (epochs ${epochs})`,
          )
        }
        batches.set(offset, { host: name, bytes: batch })
      }
    }
  }
}
