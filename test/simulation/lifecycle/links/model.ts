import { readByteSource } from '../../../../src/base/byte-source.ts'
import type { Partition } from '../../../../src/broker/partition/partition.ts'
import { AbortedTransactionFilter } from '../../../../src/protocol/aborted-transaction-filter.ts'
import { batchBytes, batchNextOffset } from '../../../../src/protocol/record-batch.ts'
import { decodeRecords, type RecordInput } from '../../../../src/protocol/records.ts'
import { batchesOf } from '../../../support/fixtures/mirror-control.ts'
import type { PartitionAddress } from '../../cluster/cluster-client.ts'

const READ_BYTES = 1 << 20

/** A record of either cluster. */
export interface Entry {
  /** The same in both clusters. A record that reuses the offset after a failover has another. */
  readonly id: string
  readonly offset: number
  readonly timestamp: number
  readonly key: string
  readonly value: string | null
  isAborted: boolean
}

/** A key or record in which a mirror differs from what was written to its source. */
export interface Difference {
  readonly key: string
  readonly text: string
}

/** The history of one partition and its mirror, whatever the link reports. */
export class PartitionModel {
  /** By offset, the records that the source has acknowledged, also those that it has removed since. */
  readonly written = new Map<number, Entry>()
  /** The offset from which `written` is complete: the source's start when it became the source. */
  knownStart = 0
  /** An end offset of the source from before the mirror was created. Below it, the mirror has never caught up. */
  backlogEnd = 0
  /** The offset from which the clusters can have different histories, after a failover or a restore of the source. */
  forkOffset = Number.POSITIVE_INFINITY
  /** The end of the mirror when it was attached, or null if the link has created it. */
  attachedEnd: number | null = null
  /** Whether `log repair --accept-loss` has rewritten either log. */
  wasDamaged = false
  /** The texts of the differences that the operator has accepted. They must not stop the mirror again. */
  readonly accepted = new Set<string>()
  /** The operator has accepted that the mirror lacks the records below this offset. */
  acceptedStart = 0
  /** By key of an accepted difference, the offset below which the clusters may differ. */
  readonly #givenUpEnds = new Map<string, number>()

  /** Allows the differences below `endOffset` in a promoted topic. */
  giveUp(differences: readonly Difference[], endOffset: number): void {
    for (const { key } of differences) this.#givenUpEnds.set(key, endOffset)
  }

  isGivenUp({ key, offset }: Entry): boolean {
    return offset < Math.max(this.acceptedStart, this.#givenUpEnds.get(key) ?? 0)
  }

  /** Notes that the mirror was discarded, and with it every excuse for a difference. */
  onNewCopy(): void {
    this.forkOffset = Number.POSITIVE_INFINITY
    this.attachedEnd = null
    this.wasDamaged = false
    this.acceptedStart = 0
    this.accepted.clear()
    this.#givenUpEnds.clear()
  }

  /** Notes that the source is now another cluster, whose records the caller must add. */
  onNewSource(): void {
    this.written.clear()
    this.backlogEnd = 0
    this.acceptedStart = 0
    this.accepted.clear()
    this.#givenUpEnds.clear()
  }
}

export function nameOf({ topic, partition }: PartitionAddress): string {
  return `${topic}-${partition}`
}

export function entryOf(
  address: PartitionAddress,
  { offset, key, value, timestamp }: Pick<RecordInput, 'key' | 'value' | 'timestamp'> & { offset: number },
): Entry {
  return {
    id: `${key} at offset ${offset} of ${nameOf(address)} from ${timestamp}`,
    offset,
    timestamp: timestamp!,
    key: String(key),
    value: value?.toString('latin1', 0, 20) ?? null,
    isAborted: false,
  }
}

function entriesOf({ topic, index }: Partition, batch: Buffer): Entry[] {
  return decodeRecords(batch).map((record) => entryOf({ topic, partition: index }, record))
}

/** Returns the records on the disk of a replica, without aborted ones. */
export async function localRecordsOf(replica: Partition): Promise<Entry[]> {
  const { log } = replica
  const filter = new AbortedTransactionFilter(log.abortedTransactionsBetween(log.startOffset, log.endOffset))
  return (await batchesOf(log)).flatMap((batch) =>
    filter.accepts(batch, 0) ? entriesOf(replica, batch) : [],
  )
}

/** Resolves to the records that a `read_committed` consumer gets from a leader and its archive, or to null if a read fails. */
export async function readRecords(leader: Partition): Promise<Entry[] | null> {
  const records: Entry[] = []
  const endOffset = leader.replica.lastStableOffset
  for (let offset = leader.startOffset; offset < endOffset; ) {
    const read = await leader.readWithTimeout(offset, READ_BYTES, 'committed')
    if (read.errorCode !== 0 || read.source.byteLength === 0) return null
    const bytes = await readByteSource(read.source)
    const filter = new AbortedTransactionFilter(read.abortedTransactions)
    for (let at = 0; at < bytes.length; at += batchBytes(bytes, at)) {
      const batch = bytes.subarray(at, at + batchBytes(bytes, at))
      if (filter.accepts(batch, 0))
        records.push(...entriesOf(leader, batch).filter((one) => one.offset >= offset))
      offset = batchNextOffset(batch, 0)
    }
  }
  return records
}
