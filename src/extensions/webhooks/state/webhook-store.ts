import { textBytes } from '../../../base/byte-account.ts'
import { getOrCreate, isSameJson, sumBy } from '../../../base/collections.ts'
import type { MemoryAccount } from '../../../base/memory-pool.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import { type PartitionMemory, unlimitedMemory } from '../../../state-machine/service/memory-budget.ts'
import { partitionKey } from '../../../state-machine/service/output-buffer/output-buffer.ts'
import type { PartitionId } from '../../../state-machine/service/service-machine.ts'
import { SortedStateMap } from '../../../state-machine/sorted-state-map.ts'
import { StateMap } from '../../../state-machine/state-map.ts'
import { WEBHOOK_DEFAULTS } from '../definition.ts'
import type { SharedOffset, Webhook, WebhookEvent, WebhookLiveStatus } from './commands.ts'
import type { ReplayRemainder } from './delivery-cursor.ts'
import {
  applyCursorUpdate,
  type CursorUpdate,
  cursorSnapshot,
  type DeliveryCursor,
  firstOffsetNeededBy,
  isCursorFinished,
} from './delivery-cursor.ts'
import { PortalLinks } from './portal-links.ts'
import { isSpareMemory } from './spare-memory.ts'
import { pendingDeadLetterBytes } from './undelivered-records.ts'

/** A webhook and its delivery cursors. Each cursor is named after its partition or its replay. */
export interface StoredWebhook {
  webhook: Webhook
  /** The estimated memory use of the webhook, excluding its cursors. */
  byteLength: number
  /** The estimated memory use of the cursors, and of their unfinished deliveries that are not prepaid. */
  cursorBytes: number
  unfinishedCount: number
  readonly cursors: Map<string, DeliveryCursor>
  /** The names of the cursors that belong to replays. */
  readonly replays: Set<string>
}

/** The delivery worker's part in the retention of the topics that webhooks read. */
export interface WorkerRetention {
  /** Returns the first offset that the worker needs besides those of the stored cursors, or infinity. */
  neededFrom(source: PartitionId): number
  /** Starts dead-lettering the undelivered records before `offset`. */
  expire(source: PartitionId, offset: number): void
  /** Returns whether a webhook lacks a permission, or waits for its dead-letter topic to be created. */
  isBlocked(id: string): boolean
  /** Returns the size limit of one webhook's pending dead letters. */
  deadLetterBytesMax(): number
}

/** The pending dead letters of a tenant may take this multiple of one webhook's limit. */
const TENANT_DEAD_LETTER_FACTOR = 4

/** The estimated memory use of a webhook, excluding strings and cursors. */
const OVERHEAD_BYTES = 4_000
/** The estimated memory use of a delivery cursor, excluding its unfinished deliveries. */
export const CURSOR_BYTES = 1_000
/** The memory of an unfinished delivery, in the cursor and in the worker. */
export const UNFINISHED_DELIVERY_BYTES = 300
/** A webhook is charged for this many deliveries when it is saved, so that full memory does not stop it. */
const PREPAID_DELIVERIES = WEBHOOK_DEFAULTS.concurrency
/** This many of a webhook's unfinished deliveries may use the pool's reserve, so that a few retries do not stop it. */
const RESERVED_DELIVERIES_MAX = 100

/** Returns the estimated memory use of a webhook and its prepaid deliveries, excluding its cursors. */
export function webhookBytes({ definition, owner }: Pick<Webhook, 'definition' | 'owner'>): number {
  return (
    OVERHEAD_BYTES +
    PREPAID_DELIVERIES * UNFINISHED_DELIVERY_BYTES +
    2 * textBytes(JSON.stringify([definition, owner]))
  )
}

/** Returns whether an event is a resume or a replay, which end a pause that the receiver has requested. */
export function isRestart(event: WebhookEvent): boolean {
  return event.kind === 'changed' && (event.change.pause === null || isSameJson(event.change, {}))
}

/**
 * The in-memory state of one webhook state machine: webhooks, their cursors and the shared read offset of
 * each source partition.
 */
export class WebhookStore {
  readonly #webhooks = new SortedStateMap<StoredWebhook>()
  readonly #sharedOffsets = new StateMap<string, SharedOffset>()
  /** The names of each tenant's webhooks. */
  readonly #tenants = new Map<string, Set<string>>()
  readonly links: PortalLinks
  readonly memory: PartitionMemory
  /** Called when a webhook is created, changed or deleted. Set by the worker. */
  onChange: (id: string) => void = () => {}
  /** Called before `onChange` if the change is a resume or a replay. Set by the worker. */
  onRestart: (stored: StoredWebhook) => void = () => {}
  /**
   * Metric counters that the worker updates: attempts by result, and records deleted before delivery
   * (`missed`).
   */
  readonly counts = { delivered: 0, failed: 0, throttled: 0, gone: 0, dead: 0, missed: 0 }
  /** The number of status events that were dropped. Updated by the worker. */
  droppedEventCount = 0
  /** Set by the worker: the webhooks that it has paused because their owner lacks a permission. */
  readonly denied = new Set<string>()
  /** Set by the worker: the webhooks that it has paused because it cannot decrypt their secrets. */
  readonly undecryptable = new Set<string>()
  /** Returns whether this broker can decrypt a webhook's secrets. Set by the worker. */
  canDecrypt: (webhook: Webhook) => boolean = () => true
  /** Returns a webhook's live delivery status, or null if it is not running. Set by the worker. */
  statusOf: (id: string) => WebhookLiveStatus | null = () => null
  /** Returns what a replay has left to do, or undefined if it is not running. Set by the worker. */
  remainderOf: (id: string, cursor: string) => ReplayRemainder | undefined = () => undefined
  /** Set by the worker. */
  retention: WorkerRetention | null = null

  constructor(memory = unlimitedMemory(), timeline = 0) {
    this.memory = memory
    this.links = new PortalLinks(memory.state, timeline)
  }

  get(id: string): StoredWebhook | undefined {
    return this.#webhooks.get(id)
  }

  /** Returns all webhooks, or those of one page of the list. */
  entries(page?: PageRequest): Iterable<[string, StoredWebhook]> {
    return page === undefined ? this.#webhooks.entries() : this.#webhooks.page(page)
  }

  /** Returns the names of a tenant's webhooks in this partition. */
  namesOf(tenant: string): ReadonlySet<string> {
    return this.#tenants.get(tenant) ?? new Set()
  }

  /**
   * Returns the offset that all webhooks on a partition's shared scan have read up to, or undefined if none
   * is stored yet.
   */
  sharedOffsetOf(source: PartitionId): number | undefined {
    return this.#sharedOffsets.get(partitionKey(source))?.offset
  }

  /** Returns the first offset that a cursor has not read. */
  positionOf({ source, nextOffset, isDetached }: DeliveryCursor): number {
    return isDetached ? nextOffset : Math.max(nextOffset, this.sharedOffsetOf(source) ?? 0)
  }

  apply(event: WebhookEvent): void {
    switch (event.kind) {
      case 'webhook': {
        const { webhook } = event
        this.#releaseMemory(webhook.id)
        this.#removeFromTenant(webhook.id)
        const { tenant } = webhook.definition
        if (tenant !== undefined) getOrCreate(this.#tenants, tenant, () => new Set()).add(webhook.id)
        const byteLength = webhookBytes(webhook)
        this.#charge(webhook, byteLength)
        const stored = {
          webhook,
          byteLength,
          cursorBytes: 0,
          unfinishedCount: 0,
          cursors: new Map(),
          replays: new Set<string>(),
        }
        this.#webhooks.set(webhook.id, stored)
        this.onChange(webhook.id)
        return
      }
      case 'changed': {
        const stored = this.#webhooks.get(event.id)
        if (stored === undefined) return
        this.#releaseMemory(event.id)
        stored.webhook = { ...stored.webhook, ...event.change }
        stored.byteLength = webhookBytes(stored.webhook)
        this.#charge(stored.webhook, stored.byteLength + stored.cursorBytes)
        if (isRestart(event)) this.onRestart(stored)
        if (event.isProgress !== true) this.onChange(event.id)
        return
      }
      case 'failing': {
        const stored = this.#webhooks.get(event.id)
        if (stored !== undefined) stored.webhook = { ...stored.webhook, failingSinceMs: event.sinceMs }
        return
      }
      case 'reported': {
        const stored = this.#webhooks.get(event.id)
        if (stored !== undefined) stored.webhook = { ...stored.webhook, isReportedFailing: event.isFailing }
        return
      }
      case 'deleted':
        this.#releaseMemory(event.id)
        this.#removeFromTenant(event.id)
        this.#webhooks.delete(event.id)
        this.onChange(event.id)
        return
      case 'link':
        this.links.add(event.link)
        return
      case 'link-removed':
        this.links.remove(event.id)
        return
      default:
        this.#applyPosition(event)
    }
  }

  #applyPosition(event: WebhookEvent): void {
    switch (event.kind) {
      case 'cursor-updated': {
        const stored = this.#webhooks.get(event.update.id)
        if (stored !== undefined) this.#updateCursor(stored, event.update)
        return
      }
      case 'cursor-dropped': {
        const stored = this.#webhooks.get(event.id)
        if (stored === undefined) return
        stored.unfinishedCount -= stored.cursors.get(event.cursor)?.unfinished.size ?? 0
        stored.cursors.delete(event.cursor)
        stored.replays.delete(event.cursor)
        this.#chargeCursors(stored)
        return
      }
      case 'shared-offset':
        this.#sharedOffsets.set(partitionKey(event.sharedOffset.source), event.sharedOffset)
        return
      case 'source-removed':
        this.#sharedOffsets.delete(partitionKey(event.source))
    }
  }

  #removeFromTenant(id: string): void {
    const tenant = this.#webhooks.get(id)?.webhook.definition.tenant
    if (tenant === undefined) return
    const names = this.#tenants.get(tenant)!
    names.delete(id)
    if (names.size === 0) this.#tenants.delete(tenant)
  }

  #updateCursor(stored: StoredWebhook, update: CursorUpdate): void {
    const { cursors, replays } = stored
    stored.unfinishedCount -= cursors.get(update.cursor)?.unfinished.size ?? 0
    const cursor = applyCursorUpdate(cursors.get(update.cursor), update)
    if (isCursorFinished(cursor)) cursors.delete(update.cursor)
    else cursors.set(update.cursor, cursor)
    if (isCursorFinished(cursor) || cursor.endOffset === null) replays.delete(update.cursor)
    else replays.add(update.cursor)
    stored.unfinishedCount += cursor.unfinished.size
    this.#chargeCursors(stored)
  }

  #chargeCursors(stored: StoredWebhook): void {
    const unpaidCount = Math.max(0, stored.unfinishedCount - PREPAID_DELIVERIES)
    const bytes = CURSOR_BYTES * stored.cursors.size + UNFINISHED_DELIVERY_BYTES * unpaidCount
    this.#charge(stored.webhook, bytes - stored.cursorBytes)
    stored.cursorBytes = bytes
  }

  #charge(webhook: Webhook, bytes: number): void {
    this.memoryOf(webhook).add(bytes)
  }

  memoryOf({ id, owner }: Webhook): MemoryAccount {
    return this.memory.state.of(owner?.name).resource(`webhook ${id}`)
  }

  /** Returns whether a webhook that has `count` unfinished deliveries has the memory for another. */
  canGrow(webhook: Webhook, count: number): boolean {
    if (count < PREPAID_DELIVERIES) return true
    const account = this.memoryOf(webhook)
    if (count < RESERVED_DELIVERIES_MAX) return account.canGrow(UNFINISHED_DELIVERY_BYTES)
    if (
      webhook.definition.tenant !== undefined &&
      !this.hasSpareMemory(webhook, count * UNFINISHED_DELIVERY_BYTES)
    )
      return false
    return account.rejection(UNFINISHED_DELIVERY_BYTES) === null
  }

  /**
   * Returns the part of its limit that a webhook's pending dead letters take, or those of its tenant if that is
   * more. `addedBytes` counts dead letters that are not yet in the store.
   */
  deadLetterUsage({ id, definition: { tenant } }: Webhook, addedBytes = 0): number {
    const bytesOf = (name: string) => pendingDeadLetterBytes(this.get(name)?.webhook ?? {})
    const bytes = bytesOf(id) + addedBytes
    // A webhook that delivers everything is not affected by its tenant's limit.
    const names = tenant === undefined || bytes === 0 ? [] : [...this.namesOf(tenant)]
    const tenantBytes = sumBy(names, bytesOf) + addedBytes
    return Math.max(bytes, tenantBytes / TENANT_DEAD_LETTER_FACTOR) / this.deadLetterBytesMax
  }

  get deadLetterBytesMax(): number {
    return this.retention?.deadLetterBytesMax() ?? Number.POSITIVE_INFINITY
  }

  /** Applies `isSpareMemory` to the memory of a webhook's owner. */
  hasSpareMemory({ owner }: Pick<Webhook, 'owner'>, bytes: number): boolean {
    return isSpareMemory(this.memory.state.of(owner?.name), bytes)
  }

  #releaseMemory(id: string): void {
    const stored = this.#webhooks.get(id)
    if (stored !== undefined) this.#charge(stored.webhook, -stored.byteLength - stored.cursorBytes)
  }

  /** Yields the events that rebuild this store. See `ServiceMachine.checkpoint`. */
  *checkpoint(): Generator<WebhookEvent, void, undefined> {
    yield* this.links.checkpoint()
    for (const [, sharedOffset] of this.#sharedOffsets.checkpointEntries())
      yield { kind: 'shared-offset', sharedOffset }
    for (const [id, { webhook, cursors }] of this.#webhooks.checkpointEntries()) {
      yield { kind: 'webhook', webhook }
      for (const [name, cursor] of cursors) {
        // The webhook may have been deleted and recreated while this generator was suspended.
        if (this.#webhooks.get(id)?.cursors !== cursors) break
        yield { kind: 'cursor-updated', update: cursorSnapshot(id, name, cursor) }
      }
    }
  }

  /** Returns the lowest offset of a partition that a webhook may still read, or infinity if there is none. */
  firstNeededOffset(source: PartitionId): number {
    const key = partitionKey(source)
    let first = Number.POSITIVE_INFINITY
    // This runs for every partition in the cluster and there can be thousands of cursors, so check only those
    // that can match.
    for (const [, { cursors, replays }] of this.#webhooks.entries())
      for (const name of [key, ...replays]) {
        const cursor = cursors.get(name)
        if (cursor === undefined || (name !== key && partitionKey(cursor.source) !== key)) continue
        first = Math.min(first, firstOffsetNeededBy({ ...cursor, nextOffset: this.positionOf(cursor) }))
      }
    return first
  }
}

/**
 * Returns a webhook's public status. `isBlocked` means that a permission or the key to decrypt its secrets is
 * missing.
 */
export function webhookStatus({ pause }: Webhook, isBlocked: boolean): 'active' | 'paused' | 'disabled' {
  if (pause === null) return isBlocked ? 'paused' : 'active'
  return pause.reason === 'paused' ? 'paused' : 'disabled'
}
