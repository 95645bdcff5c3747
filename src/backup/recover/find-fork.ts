import { crc32c } from '../../protocol/crc32c.ts'
import { RecordCursor } from '../../protocol/records.ts'
import { type OffsetRange, type ReadOptions, readSources, type Source } from './source-reader.ts'

/** The first offset at which two histories of a partition have different records. */
interface Fork {
  readonly offset: number
  /** The timestamp of the second history's record at that offset. */
  readonly timestamp: number
  /** False if the histories can have parted earlier, at offsets that only one of them has. */
  readonly isExact: boolean
}

/** Ranges of partitions whose records are read for a comparison. */
type Probe = OffsetRange & { readonly partition: number; readonly sources: readonly Source[] }

/** Yields a checksum of each readable record. Unlike that of its batch, compaction and erasure do not change it. */
export async function* readDigests(options: ReadOptions, probes: readonly Probe[]) {
  const reads = probes.map(({ from, to, ...rest }) => ({
    ...rest,
    deleted: { from, to },
    cursor: { offset: from, end: to },
  }))
  for await (const { partition, batch, from, to } of readSources({ ...options, skipsMissing: true }, reads))
    for (const record = batch && new RecordCursor(batch, 0); record?.next(); ) {
      const { bytes, offset, timestamp, keyPosition, keyLength, valuePosition, valueLength } = record
      if (offset < from || offset >= to) continue
      const ofKey = crc32c(bytes, keyPosition, keyPosition + Math.max(0, keyLength), timestamp | 0)
      const digest = crc32c(bytes, valuePosition, valuePosition + Math.max(0, valueLength), ofKey)
      yield { partition, offset, timestamp, digest }
    }
}

/**
 * Compares two histories of a partition by content, because a cluster that was rolled back issues the same offsets and
 * leader epochs again. Resolves to null if they agree on all records in `range` that both have.
 * @throws StoreError
 */
export async function findFork(
  options: ReadOptions,
  partition: number,
  histories: readonly [readonly Source[], readonly Source[]],
  range: OffsetRange,
): Promise<Fork | null> {
  const compare = async (from: number): Promise<Fork | 'equal' | 'unknown'> => {
    const [first, second] = histories.map((sources) =>
      readDigests(options, [{ partition, sources, from, to: range.to }]),
    )
    let lastEqual: number | null = null
    let other = await second!.next()
    for await (const { offset, digest } of first!) {
      while (!other.done && other.value.offset < offset) other = await second!.next()
      if (other.done) break
      if (other.value.offset > offset) continue
      if (other.value.digest !== digest)
        return { offset, timestamp: other.value.timestamp, isExact: lastEqual !== null }
      lastEqual = offset
    }
    return lastEqual === null ? 'unknown' : 'equal'
  }
  // Logs that have parted do not meet again, so the last record usually decides.
  if (range.from >= range.to || (await compare(range.to - 1)) === 'equal') return null
  const result = await compare(range.from)
  return typeof result === 'string' ? null : result
}
