import type { ByteString } from '../../../endpoint/resp-reply.ts'

/** The target of a subscription: `c` followed by a channel, or `p` followed by a pattern. */
export type Selector = ByteString
export type SelectorKind = 'c' | 'p'

/**
 * A message for the subscribers of a selector. The selector can also be `u` followed by a prefix: the hub must
 * then match the channel against its patterns with that prefix.
 */
export type Delivery = readonly [selector: Selector, channel: ByteString, message: ByteString]

/** Takes all messages from a hub's mailbox, and then changes the hub's subscriptions. */
export interface Poll {
  readonly kind: 'pubsub-poll'
  /** Identifies the hub. */
  readonly sender: string
  /** Increases by one with each poll, so that the leader detects a lost or delayed poll. */
  readonly sequence: number
  /** Replaces the mailbox with an empty one. */
  readonly isFirst: boolean
  /** The new number of subscribers for each selector that has changed. */
  readonly counts: readonly (readonly [Selector, number])[]
  /** Whether to wait up to `POLL_WAIT_MS` for a message. */
  readonly mayWait: boolean
}

export type PubSubCommand =
  | Poll
  /** Ends the wait of a poll, even if that poll arrives later. */
  | { readonly kind: 'pubsub-wake'; readonly sender: string; readonly sequence: number }
  | { readonly kind: 'pubsub-expire'; readonly sender: string }

export interface PollResult {
  readonly kind: 'pubsub-poll'
  readonly deliveries: readonly Delivery[]
  /** The selectors that lost messages because the mailbox was full. */
  readonly overflowed: readonly Selector[]
}

export type PubSubReply =
  | PollResult
  /** The reply to a wake command, and to a poll that does not continue a mailbox. */
  | { readonly kind: 'pubsub-none' }

export const POLL_WAIT_MS = 1_000

export function isPubSubCommand(command: { readonly kind: string }): command is PubSubCommand {
  return command.kind.startsWith('pubsub-')
}
