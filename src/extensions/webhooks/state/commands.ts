import type { PageRequest } from '../../../base/page-collector.ts'
import type { VersionCondition } from '../../../endpoint/version-condition.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { DeadLetter } from '../../../state-machine/service/output-buffer/dead-letter.ts'
import type { EffectRecord, PartitionId } from '../../../state-machine/service/service-machine.ts'
import type { WebhookDefinition } from '../definition.ts'
import type { CursorUpdate } from './delivery-cursor.ts'
import type { UndeliveredChange, UndeliveredRecords } from './undelivered-records.ts'

/** A webhook signing secret. `untilMs` is its expiry in Unix milliseconds, or null if it does not expire. */
export interface SigningSecret {
  /**
   * The key that signs webhook requests. It is encrypted in commands, events and replies; see
   * `WebhookCipher`.
   */
  readonly secret: string
  readonly untilMs: number | null
}

/**
 * Why a webhook has stopped delivering: a user `paused` it, the receiver is `gone` (HTTP 410), requests
 * were `failing` for too long, or its dead letters have reached their size limit.
 */
export type WebhookPauseReason = 'paused' | 'gone' | 'failing' | 'dead_letters_full'

export interface WebhookPause {
  readonly reason: WebhookPauseReason
  readonly atMs: number
}

/** A webhook's definition, secrets and pause state, without its delivery positions. */
export interface Webhook extends UndeliveredRecords {
  readonly id: string
  /** Distinguishes this webhook from deleted ones that had its name. Older data has none. */
  readonly instance?: string
  /** The ETag. It is random, so that neither a restore nor a new webhook of the same name repeats it. */
  readonly version: string
  readonly definition: WebhookDefinition
  readonly owner?: Owner | undefined
  /** The signing secrets, newest first. */
  readonly secrets: readonly SigningSecret[]
  /** Why and when delivery was paused or disabled, or null if the webhook is active. */
  readonly pause: WebhookPause | null
  /** When the current streak of failed requests began, or null if the last request did not fail. */
  readonly failingSinceMs: number | null
  /** Whether the webhook was reported as failing or disabled, and has not delivered a record since. */
  readonly isReportedFailing?: boolean
}

/** An event about a webhook, for its status topic. `data` holds the fields that are specific to the type. */
export interface StatusEvent {
  readonly id: string
  readonly instance: string | undefined
  readonly type: 'endpoint.failing' | 'endpoint.recovered' | 'endpoint.disabled' | 'message.dead_lettered'
  readonly data: object
}

/** A grant that lets one tenant manage its webhooks in the portal for a limited time. */
export interface PortalLink {
  /** A hash of the link's token. The token itself is not stored. */
  readonly id: string
  /** The settings of the webhooks that the tenant creates. The link shows only webhooks on these topics. */
  readonly template: Omit<WebhookDefinition, 'url' | 'tenant'> & { readonly tenant: string }
  /** The event types that the portal offers. */
  readonly eventTypes: readonly string[]
  /** The user who created the link. The link works only while this user could save `template`. */
  readonly owner?: Owner | undefined
  /** Identifies the owner's API key or password. Revoking a leaked credential also ends its links. */
  readonly credentialId?: string | undefined
  readonly createdMs: number
  readonly expiresMs: number
  /** The timeline of the log in which the link was created. A later timeline may have lost its revocation. */
  readonly timeline: number
}

/** A command on portal links. It goes to the partition that the tenant's name selects. */
export type PortalLinkCommand =
  | {
      readonly kind: 'create-link'
      readonly link: Omit<PortalLink, 'createdMs' | 'expiresMs' | 'timeline'>
      readonly ttlMs: number
    }
  /** Revokes one link of a tenant, or all if `linkId` is absent. */
  | { readonly kind: 'revoke-links'; readonly tenant: string; readonly linkId?: string | undefined }

/** The offset at which a webhook starts reading a partition. */
export interface WebhookStartOffset {
  readonly source: PartitionId
  readonly offset: number
  /** Whether the offset is the end of the partition, so that the webhook has no backlog. */
  readonly isAtEnd: boolean
}

/**
 * The records of one partition to deliver again: the range [`startOffset`, `endOffset`), or the individual
 * `offsets`.
 */
export interface PartitionReplay {
  readonly source: PartitionId
  readonly startOffset: number
  readonly endOffset: number
  readonly offsets: readonly number[]
  /**
   * Set if `source` is a partition of a dead-letter topic, and `offsets` are the dead letters of records of `topic`.
   * With `isOnce`, a dead letter that was just redelivered is left out. Needs `REDRIVE_IN_PLACE_LEVEL`.
   */
  readonly deadLetters?: {
    readonly topic: string
    readonly deadLetterTopic: string
    readonly isOnce: boolean
  }
}

/** The command with which the webhook worker commits a batch of delivery results atomically. */
export interface ProgressCommand {
  readonly kind: 'progress'
  readonly cursorUpdates: readonly CursorUpdate[]
  /** The webhooks' stored read positions (cursors) to delete, because they are no longer needed. */
  readonly droppedCursors: readonly { readonly id: string; readonly cursor: string }[]
  readonly sharedOffsets: readonly SharedOffset[]
  /** Source partitions that were deleted or that no webhook reads any more. */
  readonly removedSources: readonly PartitionId[]
  readonly pauses: readonly { readonly id: string; readonly reason: WebhookPauseReason }[]
  readonly failing: readonly { readonly id: string; readonly sinceMs: number | null }[]
  /** The records to write to the webhook attempts topic. */
  readonly historyRecords: readonly EffectRecord[]
  readonly deadLetters: readonly DeadLetter[]
  readonly statusEvents: readonly StatusEvent[]
  readonly undelivered?: readonly UndeliveredChange[]
}

/** A client's command on one webhook. With `asTenant`, it comes from the portal and fails for other webhooks. */
export type WebhookChange = { readonly asTenant?: string } & (
  | {
      readonly kind: 'put'
      readonly id: string
      readonly definition: WebhookDefinition
      readonly owner?: Owner | undefined
      /** The signing secret that replaces all existing secrets, or null to keep them. */
      readonly secret: string | null
      /** A generated signing secret, used only if the webhook would otherwise have none. */
      readonly fallbackSecret?: string
      /** The start offsets for the partitions of topics that are new to the webhook. */
      readonly starts: readonly WebhookStartOffset[]
      readonly condition?: VersionCondition
    }
  | { readonly kind: 'delete'; readonly id: string; readonly condition?: VersionCondition }
  | { readonly kind: 'pause' | 'resume'; readonly id: string }
  | { readonly kind: 'rotate'; readonly id: string; readonly secret: string; readonly graceMs: number }
  | { readonly kind: 'replay'; readonly id: string; readonly replays: readonly PartitionReplay[] }
)

export type WebhookCommand = WebhookChange | PortalLinkCommand | ProgressCommand

/**
 * The offset up to which a partition has been read for all caught-up webhooks (those whose cursors are not
 * detached). It is stored once instead of per webhook.
 */
export interface SharedOffset {
  readonly source: PartitionId
  readonly offset: number
}

export type WebhookEvent =
  /** Creates a webhook without read positions (cursors). Later events add them. */
  | { readonly kind: 'webhook'; readonly webhook: Webhook }
  /** With `isProgress`, the change comes from the delivery worker, which is therefore not notified. */
  | {
      readonly kind: 'changed'
      readonly id: string
      readonly change: Partial<Webhook>
      readonly isProgress?: true
    }
  /**
   * Records when a webhook's requests started to fail, or that they no longer fail. The delivery worker
   * reports this itself, so it is not notified.
   */
  | { readonly kind: 'failing'; readonly id: string; readonly sinceMs: number | null }
  | { readonly kind: 'reported'; readonly id: string; readonly isFailing: boolean }
  | { readonly kind: 'cursor-updated'; readonly update: CursorUpdate }
  | { readonly kind: 'cursor-dropped'; readonly id: string; readonly cursor: string }
  | { readonly kind: 'shared-offset'; readonly sharedOffset: SharedOffset }
  | { readonly kind: 'source-removed'; readonly source: PartitionId }
  | { readonly kind: 'deleted'; readonly id: string }
  | { readonly kind: 'link'; readonly link: PortalLink }
  | { readonly kind: 'link-removed'; readonly id: string }

export type WebhookQuery =
  | { readonly kind: 'show'; readonly id: string }
  | ({ readonly kind: 'list'; readonly page: PageRequest } & WebhookSubset)
  /** Returns the valid links of a tenant, or only the one with `linkId`. */
  | { readonly kind: 'links'; readonly tenant: string; readonly linkId?: string | undefined }

/** Narrows a list of webhooks. */
export interface WebhookSubset {
  readonly only?: 'failing' | undefined
  readonly tenant?: string | undefined
}

/** A webhook's committed read position in a partition. */
interface PartitionPosition extends SharedOffset {
  /**
   * Whether the webhook reads the partition on its own. If false, it shares a reader with the other caught-up
   * webhooks, and may already be past `offset`.
   */
  readonly isDetached: boolean
}

/** A webhook with its current delivery status and positions. */
export interface WebhookState {
  readonly webhook: Webhook
  readonly status: WebhookLiveStatus | null
  readonly positions: readonly PartitionPosition[]
  /** Set while the webhook is paused because its owner lacks a permission. */
  readonly denial?: string | undefined
  /** Set while the webhook is paused because the leader cannot decrypt its secrets. */
  readonly isUndecryptable?: boolean
}

/**
 * A webhook's circuit breaker state and counters. They exist only in the worker's memory, and reset on a
 * restart or failover.
 */
export interface WebhookLiveStatus {
  readonly breaker: 'closed' | 'open' | 'half_open'
  /** When the pause that the receiver has requested ends. Earlier releases do not send it. */
  readonly throttledUntilMs?: number | null
  readonly inFlight: number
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
      /** The signing secret that this command has set. Only the response to this command reveals it. */
      readonly secret?: string
    }
  /** A page of webhooks. `isTruncated` is true if the reply size limit has shortened the page. */
  | { readonly kind: 'webhooks'; readonly states: readonly WebhookState[]; readonly isTruncated: boolean }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'version-conflict'; readonly error: string }
  /** The webhook command was rejected because it would exceed the memory limit that `limit` names. */
  | { readonly kind: 'too-many'; readonly limit: string }
  | { readonly kind: 'too-many-replays' }
  | { readonly kind: 'too-many-for-tenant' }
  | { readonly kind: 'tenant-changed' }
  /** The links that were found, created or revoked. */
  | { readonly kind: 'links'; readonly links: readonly PortalLink[] }
  /** The replay was accepted, and covers `offsetCount` offsets, including any that an earlier replay has queued. */
  | { readonly kind: 'replayed'; readonly offsetCount: number }
  /** The batch of webhook delivery results was applied. */
  | { readonly kind: 'accepted'; readonly droppedEventCount: number }
  /** The batch of webhook delivery results was rejected because these target topics do not exist. */
  | { readonly kind: 'missing-topics'; readonly topics: readonly string[] }
