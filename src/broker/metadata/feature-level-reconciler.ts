import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { upgradableLevels } from './features.ts'
import type { MetadataNode } from './metadata-node.ts'

/** The interval between checks while feature levels cannot be finalized yet. */
const CHECK_INTERVAL_MS = 10_000
/**
 * The minimum delay between attempts to finalize feature levels. Prevents a busy loop while finalization is
 * due but not possible.
 */
const RECHECK_MS_MIN = 1_000

interface FeatureLevelReconcilerOptions {
  readonly metadata: MetadataNode
  readonly environment: Environment
  readonly logger: Logger
  /** Whether automatic finalization of feature levels is currently enabled. */
  readonly isAutomatic: () => boolean
  /** How long all brokers must have been running before feature levels are finalized automatically. */
  readonly delayMs: () => number
}

/**
 * Finalizes feature levels after a rolling upgrade, once all brokers support them and have been running for a
 * delay. Until then, the operator can roll back. Every broker tracks the delay, so that it survives a
 * controller failover.
 */
export class FeatureLevelReconciler {
  readonly #options: FeatureLevelReconcilerOptions
  readonly #unsubscribe: () => void
  /** A fingerprint of all brokers' epochs and fencing states, unchanged since `#stableSinceMs`. */
  #brokersKey = ''
  #stableSinceMs = 0
  #timer: Timer | null = null
  /** The available feature level upgrades that were last logged. */
  #loggedLevels = ''

  constructor(options: FeatureLevelReconcilerOptions) {
    this.#options = options
    this.#unsubscribe = options.metadata.subscribe(({ kind }) => {
      if (kind === 'broker-registered' || kind === 'fencing-changed' || kind === 'broker-unregistered')
        this.#check()
    })
    this.#check()
  }

  close(): void {
    this.#unsubscribe()
    this.#timer?.cancel()
    this.#timer = null
  }

  #check(waitMsMin = 0): void {
    const { metadata, environment, delayMs } = this.#options
    const { brokers, levels } = metadata.image
    const brokersKey = [...brokers.values()]
      .map(({ id, epoch, isFenced }) => `${id}.${epoch}.${isFenced}`)
      .join()
    if (brokersKey !== this.#brokersKey) this.#stableSinceMs = environment.monotonicMs()
    this.#brokersKey = brokersKey
    this.#timer?.cancel()
    this.#timer = null
    const remainingMs = this.#stableSinceMs + delayMs() - environment.monotonicMs()
    if (upgradableLevels(levels, brokers.values()).size === 0) return
    const waitMs = Math.max(waitMsMin, Math.min(CHECK_INTERVAL_MS, remainingMs))
    const timer = environment.setTimer(waitMs, async () => {
      await this.#finalize()
      if (this.#timer === timer) this.#check(RECHECK_MS_MIN)
    })
    this.#timer = timer
  }

  async #finalize(): Promise<void> {
    const { metadata, environment, logger, isAutomatic, delayMs } = this.#options
    const { brokers, levels: current } = metadata.image
    const levels = [...upgradableLevels(current, brokers.values())]
    const levelsText = levels.map(([name, level]) => `${name}=${level}`).join(' ')
    const areAllUnfenced = [...brokers.values()].every(({ isFenced }) => !isFenced)
    const isDue =
      areAllUnfenced && isAutomatic() && environment.monotonicMs() - this.#stableSinceMs >= delayMs()
    if (levelsText !== this.#loggedLevels && !isDue)
      logger.info(
        'all brokers support new feature levels; you can still roll back to the previous release until they are finalized (permanently enabled)',
        {
          levels: levelsText,
        },
      )
    this.#loggedLevels = levelsText
    if (!isDue || !metadata.isActiveController) return
    const outcome = await metadata.submit({ kind: 'finalize-features', levels, validateOnly: false })
    if (!('rejected' in outcome) && outcome.errorCode === ERROR_CODES.NONE)
      logger.info(
        'finalized new feature levels, which enables them permanently; rolling back to a release without them is no longer possible',
        { levels: levelsText },
      )
  }
}
