import { sumBy } from '../../../base/collections.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { OutboxRejection } from '../../../model/broker/outboxes.ts'
import { BATCH_ROWS_MAX } from '../../../model/formats/outbox-rows.ts'
import { type DecisionContext, EMPTY_DECISION } from '../../state-machine.ts'
import { StateMap } from '../../state-map.ts'
import { type AdapterDecision, internalDecision } from '../adapter/adapter-command.ts'
import type { InternalEvent, RowReceiptsEvent } from '../adapter/adapter-event.ts'
import type { DecisionBuilder } from '../adapter/decision-builder.ts'
import type { RowCapability, ServiceContext } from '../service-machine.ts'
import type { RelayBatch, RelayCommand, RelayedRow, RowResults } from './relayed-rows.ts'

/** The memory of an entry, without its strings. */
const ENTRY_BYTES = 200
/** Fencing tokens share the pool and can fill it, so receipts may exceed a user's share by this much. */
const SLACK_BYTES = 128 * 1024

/**
 * Stores the number of each outbox table's latest batch, and the IDs of its rows that this partition has applied
 * (ADR 117). A receipt is committed with its row's change. A later batch removes it, and a relay starts one only
 * after it has deleted the applied rows. Otherwise it stays until the outbox is deleted from the cluster.
 */
export class RowReceipts {
  /** By outbox, in the order in which the latest batches started. */
  readonly #latest = new StateMap<string, RowReceiptsEvent>()
  readonly #memory: MemoryPool

  constructor(memory: MemoryPool) {
    this.#memory = memory
  }

  /** Returns the latest batch of an outbox that was last used with format 12, or null. */
  readonly migratedBatchOf = (outbox: string): number | null => {
    const latest = this.#latest.get(outbox)
    return latest?.isDeletion === null ? latest.batch : null
  }

  /** Applies a command's rows or closes its batch. It always writes an event, so a deposed leader cannot reply. */
  decide<Command, Event, Reply>(
    command: RelayCommand,
    requestId: number,
    service: RowCapability<Command, Event, Reply>,
    decisions: DecisionBuilder<Command, Event, Reply>,
    context: DecisionContext,
  ): AdapterDecision<Command, Event, Reply> {
    const { rows, principal } = command
    const rejection = this.#rejection(command)
    if (rejection !== null) return { ...EMPTY_DECISION, replies: [{ requestId, reply: rejection }] }
    const applied = rows.length === 0 ? this.#receiptsOf(command) : []
    const failed: RowResults['failed'][number][] = []
    const heldKeys = new Set<string | null>()
    const applyRow = ({ id, orderingKey, change }: RelayedRow, serviceContext: ServiceContext) => {
      if (heldKeys.has(orderingKey)) return undefined
      const outcome = service.applyRow(change as never, serviceContext)
      if ('error' in outcome) {
        failed.push({ id, ...outcome })
        if (orderingKey !== null) heldKeys.add(orderingKey)
        return undefined
      }
      applied.push(id)
      return outcome
    }
    const trailer = (_from: number, end: number) => ({
      ...internalDecision([eventFor(command, applied)]),
      replies: end === rows.length ? [{ requestId, reply: { applied, failed } }] : [],
    })
    return decisions.decideEach(rows, context, applyRow, trailer, principal)
  }

  #rejection(command: RelayCommand): OutboxRejection | null {
    const { outbox, batch, rows, principal } = command
    if (command.isDeletion) return null
    const latest = this.#latest.get(outbox)
    if (latest !== undefined && latest.batch > batch) return { batchError: 'superseded' }
    // A close leads to the release of receipts, so it must succeed without memory.
    if (latest !== undefined && rows.length === 0) return null
    const receipts = new Set(this.#receiptsOf(command))
    const isRepeated = receipts.size + rows.length > BATCH_ROWS_MAX || rows.some(({ id }) => receipts.has(id))
    if (isRepeated || (latest?.batch === batch && latest.isClosed)) return { batchError: 'closed' }
    const account = this.#memory.of(principal)
    const bytes = ENTRY_BYTES + sumBy(rows, ({ id }) => id.length)
    if (bytes <= account.freeBytes + SLACK_BYTES) return null
    const others = [...this.#latest.entries()].filter(([id, { user }]) => user === principal && id !== outbox)
    // An outbox without receipts frees little, so it comes last.
    const candidates = others
      .sort(([, a], [, b]) => Number(a.rowIds === '') - Number(b.rowIds === ''))
      .map(([id, { batch }]) => ({ outbox: id, batch }))
    return { batchError: 'full', limit: account.rejection(bytes)!, candidates }
  }

  #receiptsOf({ outbox, batch }: RelayBatch): string[] {
    const latest = this.#latest.get(outbox)
    return latest?.batch === batch ? splitIds(latest.rowIds) : []
  }

  apply(event: InternalEvent): void {
    if (event.kind !== 'receipts') return
    const { outbox, batch } = event
    if (event.isDeletion) {
      // An outbox that was deleted before its first batch can return, and this event may be late.
      if ((this.#latest.get(outbox)?.batch ?? 0) <= batch) this.#remove(outbox)
      return
    }
    // Within a batch the entry keeps its position. A running checkpoint would otherwise skip the earlier receipts.
    if (this.#latest.get(outbox)?.batch === batch) this.#charge(outbox, -1)
    else this.#remove(outbox)
    const rowIds = [...new Set([...this.#receiptsOf(event), ...splitIds(event.rowIds)])].join(' ')
    this.#latest.set(outbox, { ...event, rowIds })
    this.#charge(outbox, 1)
  }

  #remove(outbox: string): void {
    this.#charge(outbox, -1)
    this.#latest.delete(outbox)
  }

  #charge(outbox: string, sign: 1 | -1): void {
    const entry = this.#latest.get(outbox)
    if (entry) this.#memory.of(entry.user).add(sign * (ENTRY_BYTES + outbox.length + entry.rowIds.length))
  }

  *checkpoint(): Generator<InternalEvent, void, undefined> {
    for (const [, event] of this.#latest.checkpointEntries()) yield event
  }
}

function eventFor(command: RelayCommand, applied: readonly string[]): RowReceiptsEvent {
  const { outbox, batch, rows, principal: user, isDeletion = false } = command
  const rowIds = applied.join(' ')
  return { kind: 'receipts', user, outbox, batch, isClosed: rows.length === 0, rowIds, isDeletion }
}

function splitIds(rowIds: string): string[] {
  return rowIds === '' ? [] : rowIds.split(' ')
}
