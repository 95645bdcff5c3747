import { ByteAccount } from '../../base/byte-account.ts'
import { StateMap } from '../../machine/state-map.ts'
import { partitionKey } from '../../machine/system/outbox.ts'
import type { PartitionId } from '../../machine/system/system-machine.ts'
import { type Cursor, isOver, type Move, moved, moveTo, neededFrom } from './cursor.ts'
import type { Definition } from './definition.ts'
import type { LiveStatus, SeenEvent, Webhook, WebhookEvent } from './webhook-command.ts'

/** A webhook and its cursors, by their names: the key of a partition, or of a replay. */
export interface HeldWebhook {
  webhook: Webhook
  /** The memory that it takes without its cursors, about. */
  byteLength: number
  readonly cursors: Map<string, Cursor>
  /** The names of those cursors that are of replays. */
  readonly replays: Set<string>
}

/** The memory of a webhook beside its texts, and that of a cursor. */
const OVERHEAD_BYTES = 2_500
export const CURSOR_BYTES = 400
/** The most memory that the webhooks and cursors of one machine take. */
const MEMORY_BYTES_MAX = 128 * 1024 * 1024

/** The memory that a webhook takes without its cursors, about. */
export function bytesOf(definition: Definition): number {
  return OVERHEAD_BYTES + 2 * JSON.stringify(definition).length
}

/** The state of a machine: webhooks, how far each is, and how far they have looked together. */
export class WebhookBook {
  readonly #held = new StateMap<string, HeldWebhook>()
  readonly #seen = new StateMap<string, SeenEvent>()
  readonly memory = new ByteAccount(MEMORY_BYTES_MAX)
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
        const byteLength = bytesOf(webhook.definition)
        this.memory.add(byteLength)
        this.#held.set(webhook.id, { webhook, byteLength, cursors: new Map(), replays: new Set() })
        this.onChange(webhook.id)
        return
      }
      case 'changed': {
        const held = this.#held.get(event.id)
        if (held === undefined) return
        held.webhook = { ...held.webhook, ...event.change }
        if (event.change.definition !== undefined) {
          const byteLength = bytesOf(event.change.definition)
          this.memory.add(byteLength - held.byteLength)
          held.byteLength = byteLength
        }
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
        if (held?.cursors.delete(event.cursor) === true) this.memory.add(-CURSOR_BYTES)
        held?.replays.delete(event.cursor)
        return
      }
      case 'seen':
        this.#seen.set(partitionKey(event.seen.source), event.seen)
        return
      case 'forgotten':
        this.#seen.delete(partitionKey(event.source))
    }
  }

  #move({ cursors, replays }: HeldWebhook, move: Move): void {
    const cursor = moved(cursors.get(move.cursor), move)
    const { size } = cursors
    if (isOver(cursor)) cursors.delete(move.cursor)
    else cursors.set(move.cursor, cursor)
    if (isOver(cursor) || cursor.until === null) replays.delete(move.cursor)
    else replays.add(move.cursor)
    this.memory.add(CURSOR_BYTES * (cursors.size - size))
  }

  #free(id: string): void {
    const held = this.#held.get(id)
    if (held !== undefined) this.memory.add(-held.byteLength - CURSOR_BYTES * held.cursors.size)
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
