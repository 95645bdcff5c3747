import { getOrCreate } from '../../../base/collections.ts'
import { calendarMs, type Environment, expiryMs, type Timer } from '../../../base/environment.ts'
import { KEY_RETENTION_MS } from '../../../base/key-retention.ts'
import type { MemoryPool } from '../../../base/memory-pool.ts'
import type { Steps } from '../../../base/time-slice.ts'
import type { ReceiptsEvent } from '../adapter/adapter-event.ts'
import type { ReceiptCapability } from '../service-machine.ts'
import type { ReceiptMemory } from './receipt-memory.ts'
import { encodeRow, ReceiptTable, TIME_UNIT_MS } from './receipt-table.ts'

/** The number of pages that expiry checks before it lets other work run. */
const SLICE_PAGES = 32

/** Stores the idempotency keys of one partition's frequent commands as hashes with short receipts (ADR 118). */
export class ReceiptStore<Reply> {
  readonly memory: ReceiptMemory
  readonly #codec: ReceiptCapability<never, Reply>
  readonly #pool: MemoryPool
  readonly #environment: Environment
  readonly #tables = new Map<string, ReceiptTable>()
  #expiryTimer: Timer | null = null

  /** `pool` is the partition's state pool. Call `close` when the partition is unloaded. */
  constructor(
    codec: ReceiptCapability<never, Reply>,
    memory: ReceiptMemory,
    pool: MemoryPool,
    environment: Environment,
  ) {
    this.#codec = codec
    this.memory = memory
    this.#pool = pool
    this.#environment = environment
    memory.attach(pool)
  }

  /** Returns the result for a retry, or null if the key is unknown or has expired. */
  find(user: string, hashes: Buffer): Reply | { readonly idempotencyError: 'reused' } | null {
    const found = this.#tables.get(user)?.find(hashes)
    if (!found || found.atMs <= this.#expiredToMs()) return null
    return found.isSameRequest ? this.#codec.decode(found.receipt) : { idempotencyError: 'reused' }
  }

  /** Returns the event that stores a reply, or null if the command changed nothing and so leaves its key unused. */
  eventFor(user: string, hashes: Buffer, reply: Reply, atMs: number): ReceiptsEvent | null {
    const receipt = this.#codec.encode(reply)
    return receipt && { kind: 'key-receipts', user, rows: encodeRow(hashes, atMs, receipt) }
  }

  apply({ user, rows }: ReceiptsEvent): void {
    const table = getOrCreate(this.#tables, user, () => new ReceiptTable())
    const { usedBytes } = table
    table.set(rows)
    if (table.usedBytes !== usedBytes) this.memory.add(user, table.usedBytes - usedBytes)
    if (this.#expiryTimer === null) this.scheduleExpiry(TIME_UNIT_MS)
  }

  *checkpoint(): Generator<ReceiptsEvent, void, undefined> {
    for (const [user, table] of this.#tables)
      for (const rows of table.checkpoint()) yield { kind: 'key-receipts', user, rows }
  }

  /** Frees expired receipts after a delay, and then periodically, because other state may need their memory. */
  scheduleExpiry(delayMs: number, steps = this.#removeExpired()): void {
    this.#expiryTimer?.cancel()
    this.#expiryTimer = null
    if (this.#tables.size === 0) return
    this.#expiryTimer = this.#environment.setTimer(delayMs, () => {
      for (let count = 0; count < SLICE_PAGES; count++)
        if (steps.next().done) return this.scheduleExpiry(TIME_UNIT_MS)
      this.scheduleExpiry(1, steps)
    })
  }

  close(): void {
    this.#expiryTimer?.cancel()
    for (const [user, { usedBytes }] of this.#tables) this.memory.add(user, -usedBytes)
    this.#tables.clear()
    this.memory.detach(this.#pool)
  }

  *#removeExpired(): Steps<void> {
    for (const [user, table] of this.#tables) {
      if (expiryMs(this.#environment) === 0) return
      // A receipt from a clock that was far ahead would otherwise keep its memory until that time.
      const steps = table.removeExpired(this.#expiredToMs(), this.#environment.wallMs() + KEY_RETENTION_MS)
      for (let { usedBytes } = table; !steps.next().done; usedBytes = table.usedBytes) {
        this.memory.add(user, table.usedBytes - usedBytes)
        yield
      }
      if (table.usedBytes === 0) this.#tables.delete(user)
    }
  }

  /** Receipts are dated by `wallMs`, which stays ahead of the calendar after the system clock was set back. */
  #expiredToMs(): number {
    const leadMs = this.#environment.wallMs() - calendarMs(this.#environment)
    return expiryMs(this.#environment) + leadMs - KEY_RETENTION_MS
  }
}
