import type { Environment, Timer } from '../../base/environment.ts'
import type { Logger } from '../../base/logger.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { levelsInReach } from './features.ts'
import type { MetadataNode } from './metadata-node.ts'

/** The pause until a broker that does not lead the metadata, or is held back, looks again. */
const AGAIN_MS = 10_000

interface LevelDutiesOptions {
  readonly metadata: MetadataNode
  readonly environment: Environment
  readonly logger: Logger
  /** Whether levels are to be finalised without being asked for, as it is now. */
  readonly isAutomatic: () => boolean
  /** How long all brokers must have run before that, ms. */
  readonly delayMs: () => number
}

/**
 * Finalises levels by itself, once every broker has them and all have run for a while: until then one may go back to the release before.
 * Each broker counts that time, so that it goes on when another one comes to lead the metadata. Sees also to it that the metadata know what
 * this release has: a leader of a release without levels does not write that down.
 */
export class LevelDuties {
  readonly #options: LevelDutiesOptions
  readonly #unsubscribe: () => void
  /** The runs of all brokers, and since when there are just these. */
  #runs = ''
  #sinceMs = 0
  #timer: Timer | null = null
  /** The levels that the log has told of. */
  #told = ''

  constructor(options: LevelDutiesOptions) {
    this.#options = options
    this.#unsubscribe = options.metadata.subscribe(({ kind }) => {
      if (kind === 'broker-registered' || kind === 'fencing-changed' || kind === 'broker-unregistered')
        this.#look()
    })
    this.#look()
  }

  close(): void {
    this.#unsubscribe()
    this.#timer?.cancel()
    this.#timer = null
  }

  #look(): void {
    const { metadata, environment, delayMs } = this.#options
    const { brokers, levels, nodeId } = metadata.image
    const runs = [...brokers.values()].map(({ id, epoch, isFenced }) => `${id}.${epoch}.${isFenced}`).join()
    if (runs !== this.#runs) this.#sinceMs = environment.monotonicMs()
    this.#runs = runs
    this.#timer?.cancel()
    this.#timer = null
    const leftMs = this.#sinceMs + delayMs() - environment.monotonicMs()
    if (brokers.get(nodeId)?.features.length === 0) this.#wait(AGAIN_MS, () => metadata.registerAgain())
    else if (levelsInReach(levels, brokers.values()).size > 0)
      this.#wait(Math.max(0, Math.min(AGAIN_MS, leftMs)), () => this.#finalise())
  }

  #wait(ms: number, act: () => Promise<void>): void {
    const timer = this.#options.environment.setTimer(ms, () => {
      void act().then(() => {
        if (this.#timer === timer) this.#look()
      })
    })
    this.#timer = timer
  }

  async #finalise(): Promise<void> {
    const { metadata, environment, logger, isAutomatic, delayMs } = this.#options
    const { brokers, levels: present } = metadata.image
    const levels = [...levelsInReach(present, brokers.values())]
    const told = levels.map(([name, level]) => `${name}=${level}`).join(' ')
    const isWell = [...brokers.values()].every(({ isFenced }) => !isFenced)
    const isDue = isWell && isAutomatic() && environment.monotonicMs() - this.#sinceMs >= delayMs()
    if (told !== this.#told && !isDue)
      logger.info(
        'all brokers support new feature levels; you can still roll back to the previous release until they are finalized (permanently enabled)',
        {
          levels: told,
        },
      )
    this.#told = told
    if (!isDue || !metadata.isDeciding) return
    const outcome = await metadata.submit({ kind: 'finalise-features', levels, validateOnly: false })
    if (!('refused' in outcome) && outcome.errorCode === ERROR_CODES.NONE)
      logger.info(
        'finalized new feature levels, which enables them permanently; rolling back to a release without them is no longer possible',
        { levels: told },
      )
  }
}
