import type { Page } from '../../base/first-names.ts'
import type { Owner } from '../../base/owner.ts'
import type { VersionCondition } from '../../base/version-condition.ts'
import type { EffectRecord, PartitionId } from '../../machine/system/system-machine.ts'
import type { Move } from './cursor.ts'
import type { Definition } from './definition.ts'

/** A secret that signs, and the time at which it ends; null: it does not. */
export interface KeptSecret {
  /** Encrypted in commands, events and replies; see WebhookCipher. */
  readonly secret: string
  readonly untilMs: number | null
}

/** The reason why nothing is sent. `gone`: the answer was 410; `failing`: there were nothing but failures for too long. */
export type HaltReason = 'paused' | 'gone' | 'failing'

export interface Halt {
  readonly reason: HaltReason
  readonly atMs: number
}

/** A webhook, without how far it is. */
export interface Webhook {
  readonly id: string
  /** Distinguishes this webhook from deleted ones that had its name. Older data has none. */
  readonly instance?: string
  readonly version: number
  readonly definition: Definition
  readonly owner?: Owner | undefined
  /** The newest first. */
  readonly secrets: readonly KeptSecret[]
  /** null: it is sent to. */
  readonly halt: Halt | null
  /** Since when there was nothing but failures; null: the last answer was none. */
  readonly failingSinceMs: number | null
}

/** The place in a partition from which on a webhook gets its records. */
export interface Start {
  readonly source: PartitionId
  readonly offset: number
  /** Whether that lies behind what there is: it has nothing to make up for. */
  readonly isAtEnd: boolean
}

/** Records that are to be delivered again: of a partition from an offset to before another one, or these. */
export interface Replay {
  readonly source: PartitionId
  readonly from: number
  readonly until: number
  readonly offsets: readonly number[]
}

/** A record for another topic. */
export interface Letter {
  readonly topic: string
  readonly record: EffectRecord
  readonly origin: PartitionId
  readonly owner?: Owner | undefined
}

/** The outcome of some work on the outside, as the worker notes it. */
export interface Progress {
  readonly kind: 'progress'
  readonly moves: readonly Move[]
  /** Cursors that are not needed any more. */
  readonly dropped: readonly { readonly id: string; readonly cursor: string }[]
  readonly seen: readonly SeenEvent[]
  /** Partitions that are gone. */
  readonly forgotten: readonly PartitionId[]
  readonly halts: readonly { readonly id: string; readonly reason: HaltReason }[]
  readonly failing: readonly { readonly id: string; readonly sinceMs: number | null }[]
  /** Records for the topic of attempts. */
  readonly told: readonly EffectRecord[]
  readonly letters: readonly Letter[]
}

export type WebhookCommand =
  | {
      readonly kind: 'put'
      readonly id: string
      readonly definition: Definition
      readonly owner?: Owner | undefined
      /** Signs from now on, by itself; null: the secrets stay as they are. */
      readonly secret: string | null
      /** Signs where there would be no secret else. */
      readonly spareSecret?: string
      /** For topics that it has not read before. */
      readonly starts: readonly Start[]
      readonly condition?: VersionCondition
    }
  | { readonly kind: 'delete'; readonly id: string; readonly condition?: VersionCondition }
  | { readonly kind: 'pause' | 'resume'; readonly id: string }
  | { readonly kind: 'rotate'; readonly id: string; readonly secret: string; readonly graceMs: number }
  | { readonly kind: 'replay'; readonly id: string; readonly replays: readonly Replay[] }
  | Progress

/** The machine has seen all of a partition up to an offset, for all webhooks whose cursors are not apart. */
export interface SeenEvent {
  readonly source: PartitionId
  readonly offset: number
}

export type WebhookEvent =
  /** A whole new webhook. Its cursors follow. */
  | { readonly kind: 'webhook'; readonly webhook: Webhook }
  | { readonly kind: 'changed'; readonly id: string; readonly change: Partial<Webhook> }
  /** The worker knows it already. */
  | { readonly kind: 'failing'; readonly id: string; readonly sinceMs: number | null }
  | { readonly kind: 'moved'; readonly move: Move }
  | { readonly kind: 'dropped'; readonly id: string; readonly cursor: string }
  | { readonly kind: 'seen'; readonly seen: SeenEvent }
  | { readonly kind: 'forgotten'; readonly source: PartitionId }
  | { readonly kind: 'gone'; readonly id: string }

export type WebhookQuery =
  | { readonly kind: 'show'; readonly id: string }
  | { readonly kind: 'list'; readonly page: Page }

/** The place that a webhook has come to in a partition. */
interface Position extends SeenEvent {
  /** The deliveries before it that are not over. */
  readonly open: number
  /** False: it may have come further since. */
  readonly isApart: boolean
}

/** A webhook as it is now. */
export interface WebhookState {
  readonly webhook: Webhook
  readonly status: LiveStatus | null
  readonly positions: readonly Position[]
  /** Set while the webhook is paused because its owner lacks a permission. */
  readonly denial?: string | undefined
  /** Set while the webhook is paused because the leader cannot decrypt its secrets. */
  readonly isUndecryptable?: boolean
}

/** The state of a webhook as its worker knows it, for as long as that lives. */
export interface LiveStatus {
  readonly breaker: 'closed' | 'open' | 'half_open'
  readonly sending: number
  readonly waiting: number
  readonly delivered: number
  readonly failed: number
  readonly dead: number
}

export type WebhookReply =
  | {
      readonly kind: 'webhook'
      readonly state: WebhookState
      readonly isNew?: boolean
      /** The secret that signs since this command: it is shown in its answer alone. */
      readonly secret?: string
    }
  /** `isCut`: there are more on the page, which were too large for this reply. */
  | { readonly kind: 'webhooks'; readonly states: readonly WebhookState[]; readonly isCut: boolean }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'changed'; readonly fault: string }
  /** `limit` names the memory limit that was reached. */
  | { readonly kind: 'too-many'; readonly limit: string }
  | { readonly kind: 'too-many-replays' }
  /** So many offsets are looked at again. */
  | { readonly kind: 'replayed'; readonly offsetCount: number }
  /** The work was noted. */
  | { readonly kind: 'noted' }
  /** Nothing was noted: these topics are not there. */
  | { readonly kind: 'missing'; readonly topics: readonly string[] }
