import { textBytes } from '../../base/byte-account.ts'
import { StateMap } from '../../machine/state-map.ts'
import { type PartitionMemory, unlimitedMemory } from '../../machine/system/memory-budget.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { type Cursor, isOver, type Move, moved, moveTo, neededFrom } from './cursor.ts'
import type { LiveStatus, SeenEvent, Webhook, WebhookEvent } from './webhook-command.ts'

/** A webhook and its cursors, by their names: the key of a partition, or of a replay. */
export interface HeldWebhook {
  webhook: Webhook
  /** The memory that it takes without its cursors, about. */
  byteLength: number
  /** The memory of its cursors and their unfinished deliveries. */
  cursorBytes: number
  readonly cursors: Map<string, Cursor>
  /** The names of those cursors that are of replays. */
  readonly replays: Set<string>
}

/** The memory of a webhook beside its texts, and that of a cursor. */
const OVERHEAD_BYTES = 4_000
export const CURSOR_BYTES = 1_000
/** The memory of an unfinished delivery, in the cursor and in the worker. */
export const OPEN_BYTES = 300

/** The memory that a webhook takes without its cursors, about. */
export function bytesOf({ definition, owner }: Pick<Webhook, 'definition' | 'owner'>): number {
  return OVERHEAD_BYTES + 2 * textBytes(JSON.stringify([definition, owner]))
}

function cursorBytesOf(cursor: Cursor | undefined): number {
  return cursor === undefined ? 0 : CURSOR_BYTES + OPEN_BYTES * cursor.open.size
}

/** The state of a machine: webhooks, how far each is, and how far they have looked together. */
export class WebhookBook {
  readonly #held = new StateMap<string, HeldWebhook>()
  readonly #seen = new StateMap<string, SeenEvent>()
  readonly memory: PartitionMemory
  /** Called when a webhook is made, changed or deleted by a client. Set by the worker. */
  onChange: (id: string) => void = () => {}
  /** Counted by the worker: attempts by what became of the record, and records that were gone before there was any. */
  readonly counts = { delivered: 0, failed: 0, throttled: 0, gone: 0, dead: 0, missed: 0 }
  /** Set by the worker: the webhooks that it has paused because their owner lacks a permission. */
  readonly denied = new Set<string>()
  /** Set by the worker: the webhooks that it has paused because it cannot decrypt their secrets. */
  readonly undecryptable = new Set<string>()
  /** Set by the worker. */
  canDecrypt: (webhook: Webhook) => boolean = () => true
  /** Set by the worker. */
  statusOf: (id: string) => LiveStatus | null = () => null

  /** Set by the machine when it has decided what the worker had to note, whatever becomes of the answer. */
  hasNoted = false

  constructor(memory = unlimitedMemory()) {
    this.memory = memory
  }

  get size(): number {
    return this.#held.size
  }

  get(id: string): HeldWebhook | undefined {
    return this.#held.get(id)
  }

  entries(): IterableIterator<[string, HeldWebhook]> {
    return this.#held.entries()
  }

  /** The offset up to which all that are not apart have looked; undefined: there is none yet. */
  seenOf(source: PartitionId): number | undefined {
    return this.#seen.get(partitionKey(source))?.offset
  }

  /** The first offset that a cursor has not looked at. */
  positionOf({ source, next, isApart }: Cursor): number {
    return isApart ? next : Math.max(next, this.seenOf(source) ?? 0)
  }

  apply(event: WebhookEvent): void {
    switch (event.kind) {
      case 'webhook': {
        const { webhook } = event
        this.#free(webhook.id)
        const byteLength = bytesOf(webhook)
        this.#charge(webhook, byteLength)
        this.#held.set(webhook.id, {
          webhook,
          byteLength,
          cursorBytes: 0,
          cursors: new Map(),
          replays: new Set(),
        })
        this.onChange(webhook.id)
        return
      }
      case 'changed': {
        const held = this.#held.get(event.id)
        if (held === undefined) return
        this.#free(event.id)
        held.webhook = { ...held.webhook, ...event.change }
        held.byteLength = bytesOf(held.webhook)
        this.#charge(held.webhook, held.byteLength + held.cursorBytes)
        this.onChange(event.id)
        return
      }
      case 'failing': {
        const held = this.#held.get(event.id)
        if (held !== undefined) held.webhook = { ...held.webhook, failingSinceMs: event.sinceMs }
        return
      }
      case 'gone':
        this.#free(event.id)
        this.#held.delete(event.id)
        this.onChange(event.id)
        return
      case 'moved': {
        const held = this.#held.get(event.move.id)
        if (held !== undefined) this.#move(held, event.move)
        return
      }
      case 'dropped': {
        const held = this.#held.get(event.id)
        if (held === undefined) return
        this.#chargeCursors(held, -cursorBytesOf(held.cursors.get(event.cursor)))
        held.cursors.delete(event.cursor)
        held.replays.delete(event.cursor)
        return
      }
      case 'seen':
        this.#seen.set(partitionKey(event.seen.source), event.seen)
        return
      case 'forgotten':
        this.#seen.delete(partitionKey(event.source))
    }
  }

  #move(held: HeldWebhook, move: Move): void {
    const { cursors, replays } = held
    const bytesBefore = cursorBytesOf(cursors.get(move.cursor))
    const cursor = moved(cursors.get(move.cursor), move)
    if (isOver(cursor)) cursors.delete(move.cursor)
    else cursors.set(move.cursor, cursor)
    if (isOver(cursor) || cursor.until === null) replays.delete(move.cursor)
    else replays.add(move.cursor)
    this.#chargeCursors(held, cursorBytesOf(cursors.get(move.cursor)) - bytesBefore)
  }

  #chargeCursors(held: HeldWebhook, bytes: number): void {
    held.cursorBytes += bytes
    this.#charge(held.webhook, bytes)
  }

  #charge({ owner }: Webhook, bytes: number): void {
    this.memory.state.of(owner?.name).add(bytes)
  }

  #free(id: string): void {
    const held = this.#held.get(id)
    if (held !== undefined) this.#charge(held.webhook, -held.byteLength - held.cursorBytes)
  }

  /** See SystemMachine.checkpoint. */
  *checkpoint(): Generator<WebhookEvent, void, undefined> {
    for (const [, seen] of this.#seen.entriesOfNow()) yield { kind: 'seen', seen }
    for (const [id, { webhook, cursors }] of this.#held.entriesOfNow()) {
      yield { kind: 'webhook', webhook }
      for (const [name, cursor] of cursors) {
        // There may be another one of its name by now.
        if (this.#held.get(id)?.cursors !== cursors) break
        yield { kind: 'moved', move: moveTo(id, name, cursor) }
      }
    }
  }

  /** The first offset of a partition that any webhook may still ask for; infinity: none does. `isDeniedOnly`: see `denied`. */
  neededFrom(source: PartitionId, isDeniedOnly = false): number {
    const key = partitionKey(source)
    let first = Number.POSITIVE_INFINITY
    // It is asked for each partition of the cluster: of thousands of cursors only those are looked at that may be of this one.
    for (const [id, { cursors, replays }] of this.#held.entries())
      for (const name of isDeniedOnly && !this.denied.has(id) ? [] : [key, ...replays]) {
        const cursor = cursors.get(name)
        if (cursor === undefined || (name !== key && partitionKey(cursor.source) !== key)) continue
        first = Math.min(first, neededFrom({ ...cursor, next: this.positionOf(cursor) }))
      }
    return first
  }
}
