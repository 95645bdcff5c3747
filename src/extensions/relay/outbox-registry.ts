import {
  type OutboxCommand,
  type OutboxEntry,
  type OutboxQuery,
  type OutboxRejection,
  type OutboxReply,
  type OutboxSnapshot,
  outboxStatus,
} from '../../model/broker/outboxes.ts'
import { ANONYMOUS } from '../../model/security/access-control.ts'
import type { PartitionMemory } from '../../state-machine/service/memory-budget.ts'
import { replyWith, type ServiceContext } from '../../state-machine/service/service-machine.ts'
import { StateMap } from '../../state-machine/state-map.ts'
import { type RememberedBatch, RowHistory } from './row-history.ts'

/** The memory of an entry with two reports of the maximum size. */
const ENTRY_BYTES = 4_096
const UNKNOWN = { batchError: 'unknown' } as const

export type OutboxEvent =
  | { readonly kind: 'outbox'; readonly entry: OutboxEntry }
  | ({ readonly kind: 'batch'; readonly outbox: string } & RememberedBatch)
  | { readonly kind: 'forgotten'; readonly outbox: string; readonly endBatch: number }
  | { readonly kind: 'deleted'; readonly outbox: string }

type CommandOf<Kind> = Extract<OutboxCommand, { kind: Kind }>
/** The new entry of a command's outbox, and the events that precede it. */
type Change = { readonly entry: OutboxEntry; readonly events?: readonly OutboxEvent[] } | OutboxRejection

/**
 * Stores each outbox's latest batch number, its recently applied rows and the reports of its relays (ADR 124). A batch
 * begins here before any of its rows is applied, and each number begins at most once. Every database that shares an
 * outbox's ID therefore learns the same result for a batch, or finds that it has missed one.
 */
export class OutboxRegistry {
  readonly #entries = new StateMap<string, OutboxEntry>()
  readonly #histories = new StateMap<string, RowHistory>()
  readonly #memory: PartitionMemory

  constructor(memory: PartitionMemory) {
    this.#memory = memory
  }

  /** A successful command always writes an event, so a deposed leader cannot reply. */
  decide(command: OutboxCommand, requestId: number, context: ServiceContext) {
    const { principal, wallMs: nowMs } = context
    const reply = (value: OutboxReply, events: readonly OutboxEvent[] = []) =>
      replyWith(requestId, value, events)
    const { outbox } = command
    const stored = this.#entries.get(outbox)
    if (command.kind === 'delete') {
      if (stored === undefined) return reply(UNKNOWN)
      const snapshot = { ...stored, nowMs }
      if (outboxStatus(snapshot).state === 'active') return reply({ batchError: 'active' })
      return reply(snapshot, [{ kind: 'deleted', outbox }])
    }
    const user = principal ?? ANONYMOUS.name
    const before = stored ?? newEntry(outbox, user, nowMs, context.migratedBatchOf?.(outbox) ?? null)
    const change = this.#change(command, before, user, nowMs)
    if ('batchError' in change) return reply(change)
    const { entry, events = [] } = change
    const rejection = entry.user === stored?.user ? null : this.#memoryRejection(user)
    return rejection ? reply(rejection) : reply({ ...entry, nowMs }, [...events, { kind: 'outbox', entry }])
  }

  #change(
    command: Exclude<OutboxCommand, { kind: 'delete' }>,
    entry: OutboxEntry,
    user: string,
    nowMs: number,
  ): Change {
    if (command.kind === 'report') {
      const report = { ...command.report, atMs: nowMs }
      if (report.error !== undefined) return { entry: { ...entry, problem: report } }
      const problem = entry.problem?.database === report.database ? null : entry.problem
      return entry.batch === null ? UNKNOWN : { entry: { ...entry, report, problem } }
    }
    const { kind, batch } = command
    // Only an outbox that has never been used can be new. Any other may have rows that were applied.
    if (entry.batch === null)
      return kind === 'close' && batch === 0
        ? { entry: { ...entry, user, batch, contactMs: nowMs } }
        : UNKNOWN
    if (batch < entry.batch) return { batchError: 'superseded' }
    if (kind === 'settle') return batch === entry.batch ? this.#settle(command, entry) : UNKNOWN
    if (batch === entry.batch) return kind === 'close' ? { entry } : { batchError: 'closed' }
    // A gap means that this log was rolled back, so the history is incomplete. The missed rows can only be dated by the clock.
    const started =
      batch > entry.batch + 1
        ? forget(entry, batch, Math.max(nowMs, this.#histories.get(entry.id)?.newestMs ?? 0))
        : { entry, events: [] }
    const next = { ...started, entry: { ...started.entry, batch, isSettled: true } }
    return kind === 'close'
      ? next
      : this.#begin(command, next.events, { ...next.entry, user, contactMs: nowMs })
  }

  #begin(command: CommandOf<'begin'>, events: readonly OutboxEvent[], entry: OutboxEntry): Change {
    const { outbox, batch, hashes, newestMs } = command
    if (hashes.length === 0) return { entry, events }
    const added: OutboxEvent = { kind: 'batch', outbox, batch, newestMs, hashes }
    const unsettled = { ...entry, isSettled: false }
    const owner = this.#historyToShorten(unsettled, hashes.length)
    const part = owner && this.#histories.get(owner.id)?.oldestPart(owner.batch)
    if (!part) return { entry: unsettled, events: [...events, added] }
    const shortened = forget(owner, part.endBatch, part.newestMs)
    const all = [...events, ...shortened.events, added]
    return owner === unsettled
      ? { entry: shortened.entry, events: all }
      : { entry: unsettled, events: [...all, { kind: 'outbox', entry: shortened.entry }] }
  }

  /** Returns the outbox that must forget rows before `entry` adds some. A busy outbox cannot displace a quiet one. */
  #historyToShorten(entry: OutboxEntry, addedBytes: number): OutboxEntry | null {
    if (this.#histories.get(entry.id)?.isFull) return entry
    if (this.#memory.cache.of(entry.user).fits(addedBytes)) return null
    const bytesOf = ({ id }: OutboxEntry) => this.#histories.get(id)?.bytes ?? 0
    return this.#entriesOf(entry.user).reduce(
      (most, other) => (bytesOf(other) > bytesOf(most) ? other : most),
      entry,
    )
  }

  #settle({ outbox, batch, hashes }: CommandOf<'settle'>, entry: OutboxEntry): Change {
    const newestMs = this.#histories.get(outbox)?.newestMsOf(batch)
    if (entry.isSettled || newestMs === undefined) return { entry }
    const events = [{ kind: 'batch', outbox, batch, newestMs, hashes } as const]
    return { entry: { ...entry, isSettled: true }, events }
  }

  /** A user's first outbox always fits. */
  #memoryRejection(user: string): OutboxRejection | null {
    const account = this.#memory.state.of(user)
    if (account.usedBytes === 0 || account.fits(ENTRY_BYTES)) return null
    const age = ({ batch, contactMs }: OutboxEntry) => (batch === null ? 0 : contactMs)
    const oldest = this.#entriesOf(user).reduce((a, b) => (age(b) < age(a) ? b : a))
    return {
      batchError: 'full',
      limit: account.rejection(ENTRY_BYTES)!,
      candidates: [{ outbox: oldest.id, batch: oldest.batch ?? 0 }],
    }
  }

  #entriesOf(user: string): OutboxEntry[] {
    return Array.from(this.#entries.entries(), ([, entry]) => entry).filter((entry) => entry.user === user)
  }

  /** Returns the outboxes that operators see, by ID. */
  list(nowMs: number): OutboxSnapshot[] {
    return Array.from(this.#entries.entries(), ([, entry]) => ({ ...entry, nowMs }))
      .filter((snapshot) => outboxStatus(snapshot).isListed)
      .sort((a, b) => (a.id < b.id ? -1 : 1))
  }

  read(query: Extract<OutboxQuery, { outbox: string }>, nowMs: number): OutboxReply {
    const entry = this.#entries.get(query.outbox)
    if (entry === undefined) return UNKNOWN
    if (query.kind === 'get')
      return outboxStatus({ ...entry, nowMs }).isListed ? { ...entry, nowMs } : UNKNOWN
    const found = this.#histories.get(entry.id)?.find(query.hashes, entry.isSettled ? null : entry.batch)
    return entry.batch === null ? UNKNOWN : { ...entry, found: found ?? [] }
  }

  apply(event: OutboxEvent): void {
    if (event.kind === 'outbox') {
      this.#charge(event.entry.id, -1)
      this.#entries.set(event.entry.id, event.entry)
      this.#charge(event.entry.id, 1)
      this.#histories.get(event.entry.id)?.chargeTo(event.entry.user)
    } else if (event.kind === 'batch') {
      if (!this.#histories.has(event.outbox))
        this.#histories.set(
          event.outbox,
          new RowHistory(this.#memory.cache, this.#entries.get(event.outbox)?.user),
        )
      this.#histories.get(event.outbox)!.set(event)
    } else if (event.kind === 'forgotten') this.#histories.get(event.outbox)?.forgetBefore(event.endBatch)
    else {
      this.#histories.get(event.outbox)?.forgetBefore(Number.POSITIVE_INFINITY)
      this.#histories.delete(event.outbox)
      this.#charge(event.outbox, -1)
      this.#entries.delete(event.outbox)
    }
  }

  #charge(outbox: string, sign: 1 | -1): void {
    const entry = this.#entries.get(outbox)
    if (entry) this.#memory.state.of(entry.user).add(sign * ENTRY_BYTES)
  }

  *checkpoint(): Generator<OutboxEvent, void, undefined> {
    for (const [, entry] of this.#entries.checkpointEntries()) yield { kind: 'outbox', entry }
    for (const [outbox, history] of this.#histories.checkpointEntries())
      for (const batch of history.checkpoint()) yield { kind: 'batch', outbox, ...batch }
  }
}

/** @param batch The latest batch if format 12, which has receipts but no registry, has used the outbox. */
function newEntry(id: string, user: string, contactMs: number, batch: number | null): OutboxEntry {
  const history = { isSettled: true, rememberedFrom: 0, forgottenUntilMs: Number.MIN_SAFE_INTEGER }
  const entry = { id, user, batch, contactMs, ...history, report: null, problem: null }
  return batch === null ? entry : forget(entry, batch + 1, contactMs).entry
}

/** Removes the batches before `endBatch` from the history. Their rows were created until `newestMs`. */
function forget(entry: OutboxEntry, endBatch: number, newestMs: number) {
  return {
    entry: {
      ...entry,
      rememberedFrom: Math.max(entry.rememberedFrom, endBatch),
      forgottenUntilMs: Math.max(entry.forgottenUntilMs, newestMs),
    },
    events: [{ kind: 'forgotten', outbox: entry.id, endBatch }] satisfies OutboxEvent[],
  }
}
