import { encodeBatch, RecordCursor } from '../../../src/protocol/records.ts'
import type { SourceLog } from '../../../src/state-machine/service/input/source-log.ts'
import type { PartitionId } from '../../../src/state-machine/service/service-machine.ts'
import type { Random } from '../../fuzz/random.ts'
import type { Network } from './network.ts'

/** A record or transaction marker. `transaction` is 0 outside a transaction. */
type SourceEntry =
  | { readonly kind: 'record'; readonly name: string; readonly word: string; readonly transaction: number }
  | { readonly kind: 'marker'; readonly transaction: number; readonly isCommit: boolean }

type TransactionStatus = 'committed' | 'aborted' | 'open'

const READ_OFFSETS_MAX = 20

/** A simulated input partition of the state machines, with transactional and plain records. */
export class SourcePartition {
  readonly id: PartitionId
  readonly entries: SourceEntry[] = []
  committedEnd = 0
  startOffset = 0
  view: SourceView
  #transaction = 0
  #transactions = 0
  readonly #random: Random
  readonly network: Network

  constructor(id: PartitionId, random: Random, network: Network) {
    this.id = id
    this.#random = random
    this.network = network
    this.view = new SourceView(this)
  }

  write(name: string, word: string, withTransactions: boolean): void {
    if (this.#transaction !== 0) {
      if (this.#random.chance(0.3)) this.#end(this.#random.chance(0.6))
    } else if (withTransactions && this.#random.chance(0.3)) this.#transaction = ++this.#transactions
    const transaction = this.#random.chance(0.7) ? this.#transaction : 0
    this.entries.push({ kind: 'record', name, word, transaction })
  }

  #end(isCommit: boolean): void {
    this.entries.push({ kind: 'marker', transaction: this.#transaction, isCommit })
    this.#transaction = 0
  }

  commitTo(offset: number): void {
    this.committedEnd = offset
    this.view.notifyCommit()
  }

  /** Elects a new leader that keeps a prefix of the uncommitted entries. The old leader's view freezes. */
  changeLeader(): void {
    this.entries.length = this.committedEnd + this.#random.below(this.entries.length - this.committedEnd + 1)
    this.#transaction = this.#openTransaction() ?? 0
    this.view.isDeposed = true
    this.view = new SourceView(this)
  }

  /** Commits the open transaction, if any, and all entries. */
  finish(): void {
    if (this.#openTransaction() !== null) this.#end(true)
    this.commitTo(this.entries.length)
  }

  /** Returns the open transaction, or null if there is none. At most one is open. */
  #openTransaction(): number | null {
    let open: number | null = null
    for (const { kind, transaction } of this.entries)
      if (kind === 'marker') open = null
      else if (transaction !== 0) open = transaction
    return open
  }

  /** The status of an entry's transaction according to the log up to `end`. */
  fateOf(entry: SourceEntry, end = this.committedEnd): TransactionStatus {
    if (entry.transaction === 0) return 'committed'
    for (let offset = 0; offset < end; offset++) {
      const other = this.entries[offset]!
      if (other.kind === 'marker' && other.transaction === entry.transaction)
        return other.isCommit ? 'committed' : 'aborted'
    }
    return 'open'
  }

  lastStableOffset(end: number): number {
    for (let offset = 0; offset < end; offset++) {
      const entry = this.entries[offset]!
      if (entry.kind === 'record' && this.fateOf(entry, end) === 'open') return offset
    }
    return end
  }
}

/** One leader's view of a source partition. */
class SourceView implements SourceLog {
  readonly id: PartitionId
  readonly #partition: SourcePartition
  #isDeposed = false
  #startOffset = 0
  #lastStableOffset = 0
  #callback: () => void = () => {}

  constructor(partition: SourcePartition) {
    this.id = partition.id
    this.#partition = partition
  }

  /** Freezes the view at its current offsets. */
  set isDeposed(isDeposed: boolean) {
    this.#startOffset = this.startOffset
    this.#lastStableOffset = this.lastStableOffset
    this.#isDeposed = isDeposed
  }

  get startOffset(): number {
    return this.#isDeposed ? this.#startOffset : this.#partition.startOffset
  }

  get lastStableOffset(): number {
    const partition = this.#partition
    return this.#isDeposed ? this.#lastStableOffset : partition.lastStableOffset(partition.committedEnd)
  }

  async visit(offset: number, onRecord: (record: RecordCursor) => boolean): Promise<number> {
    const end = Math.min(this.lastStableOffset, offset + READ_OFFSETS_MAX)
    await this.#partition.network.call(async () => null, null)
    if (offset < this.startOffset) throw new Error('the records were deleted')
    for (let at = offset; at < end; at++) {
      const entry = this.#partition.entries[at]!
      if (entry.kind !== 'record' || this.#partition.fateOf(entry) !== 'committed') continue
      const { word, name } = entry
      const record = { timestamp: 0, key: Buffer.from(word), value: Buffer.from(name) }
      const cursor = new RecordCursor(encodeBatch({ baseOffset: at, records: [record] }))
      cursor.next()
      if (!onRecord(cursor)) return at
    }
    return end
  }

  notifyCommit(): void {
    this.#callback()
  }

  onReadable(callback: () => void): () => void {
    this.#callback = callback
    return () => {
      this.#callback = () => {}
    }
  }
}
