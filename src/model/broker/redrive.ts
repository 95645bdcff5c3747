import { setNewest } from '../../base/collections.ts'
import type { RedrivenOffsets } from '../formats/redriven-offsets.ts'

/**
 * The feature level from which a broker redelivers a dead letter to only the webhook or share group that failed.
 * An older broker would drop a webhook's cursor in a dead-letter topic, and keep a reopened record finished.
 */
export const REDRIVE_IN_PLACE_LEVEL = 2

/** The maximum number of dead letters in one RedriveDeadLetters request. */
export const REDRIVE_LETTERS_MAX = 100

/** The client ID of the admin API. Like the CLI, it gets the private Kafka APIs. */
export const ADMIN_API_CLIENT_ID = 'millrace-admin-api'

/** The dead letters of one partition that one webhook or share group gets again. */
export interface Redelivery {
  /** The name of the webhook or share group. */
  readonly name: string
  /** The topic from which the failed records came. */
  readonly topic: string
  readonly deadLetterTopic: string
  readonly deadLetterPartition: number
  readonly letters: readonly { readonly offset: number; readonly sourceOffset: number }[]
}

/**
 * The outcome of a `Redelivery`. The dead letters at the offsets in `skipped`, or else all, stay pending because
 * of `reason`. After `unavailable`, the request can be repeated.
 */
export type RedeliveryResult =
  | 'accepted'
  | 'unavailable'
  | { readonly reason: string; readonly skipped?: readonly number[] }

/** Gives a service access to the committed offsets that track which dead letters were redriven. */
export interface RedriveProgress {
  /** False below `REDRIVE_IN_PLACE_LEVEL`. */
  readonly isEnabled: boolean
  /** Resolves to the redriven offsets of a partition, or to null if they are unknown now. Creates no topic. */
  read(topic: string, partition: number): Promise<RedrivenOffsets | null>
  /**
   * Marks up to 1,000 dead letters at `added` as redriven, if the committed offset has room for them. Resolves to all redriven
   * offsets of the partition, or to null if the group coordinator stays unavailable.
   */
  update(topic: string, partition: number, added: readonly number[]): Promise<RedrivenOffsets | null>
}

const RECENT_LETTERS_MAX = 10_000

/**
 * The dead letters that were redelivered last. A redrive commits its progress only after the redelivery, so a redrive
 * or replay that runs at the same time can request the same ones.
 */
export class RecentRedeliveries {
  readonly #keys = new Map<string, true>()

  has(key: string): boolean {
    return this.#keys.has(key)
  }

  add(key: string): void {
    setNewest(this.#keys, key, true, RECENT_LETTERS_MAX)
  }
}
