import type { Owner } from '../../base/owner.ts'

/** The part of a topic's config that systems go by. */
export interface SourceConfig {
  /** See the topic config `counter.enable`. */
  readonly isCounted: boolean
  /** See the topic config `delayed.target`; null: there is none. */
  readonly delayedTarget: string | null
  /** The client that last set `counter.enable`. It remains the owner after the config is removed. */
  readonly counterOwner?: Owner | undefined
  /** The same for `delayed.target`. */
  readonly delayedOwner?: Owner | undefined
}
