import type { Owner } from '../../security/model/owner.ts'

/** The topic configs that determine whether a built-in service consumes a topic, and on whose behalf. */
export interface SourceConfig {
  /** The value of the topic config `counter.enable`. */
  readonly isCounted: boolean
  /** The value of the topic config `delayed.target`, or null if it is not set. */
  readonly delayedTarget: string | null
  /** The client that last set `counter.enable`. It remains the owner after the config is removed. */
  readonly counterOwner?: Owner | undefined
  /** The client that last set `delayed.target`. It remains the owner after the config is removed. */
  readonly delayedOwner?: Owner | undefined
}
