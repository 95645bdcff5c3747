import type { Environment } from '../../base/environment.ts'
import { withTimeout } from '../../base/timing.ts'
import type { MetadataImage } from './metadata-image.ts'

/**
 * The timeout of one attempt to confirm with the controller that local metadata is current. A controller that
 * takes longer is frozen or unreachable, and the next attempt may find its successor.
 */
const ATTEMPT_MS_MAX = 2_000

/**
 * The metadata read barrier (ADR 36). A broker's metadata image can lag behind the controller for any length
 * of time, so an entry that is missing from the image may be new rather than deleted. Code must pass this
 * barrier before it does anything irreversible because a topic, partition or config is missing.
 */
export class ReadBarrier {
  readonly #image: MetadataImage
  readonly #environment: Environment
  readonly #catchUp: (() => Promise<boolean>) | null
  readonly #canReachQuorum: () => boolean
  #hasFailed = false
  #hasFailedWithoutQuorum = false
  #running: Promise<boolean> | null = null
  #queued: Promise<boolean> | null = null

  /**
   * Creates a metadata read barrier. `catchUp` reads the controller's commit offset and waits until the image
   * has reached it (ReadIndex, Ongaro 2014, section 6.4). It is null on a standalone broker, whose image is
   * always current.
   */
  constructor(
    image: MetadataImage,
    environment: Environment,
    catchUp: (() => Promise<boolean>) | null,
    canReachQuorum = () => true,
  ) {
    this.#canReachQuorum = canReachQuorum
    this.#image = image
    this.#environment = environment
    this.#catchUp = catchUp
  }

  /**
   * Resolves to true when the image contains every change that was committed before this call, and to false
   * if the controller cannot confirm that now. Concurrent callers share one request.
   */
  pass(): Promise<boolean> {
    if (this.#catchUp === null) return Promise.resolve(true)
    if (this.#running === null) return this.#queued ?? this.#start(this.#catchUp)
    // The running request may have read the commit offset before this call.
    this.#queued ??= this.#running.then(() => this.#start(this.#catchUp!))
    return this.#queued
  }

  /** Whether the image is likely to be stale: the last attempt failed, or the quorum is unreachable. */
  get isInDoubt(): boolean {
    return this.#hasFailed || !this.#canReachQuorum()
  }

  /** Whether a majority of the metadata voters was unreachable during the last attempt, and still is. */
  get isQuorumLost(): boolean {
    this.#hasFailedWithoutQuorum &&= !this.#canReachQuorum()
    return this.#hasFailedWithoutQuorum
  }

  /**
   * Like `pass`, but accepts the local image while the metadata quorum is lost. Use it for work that consumers
   * wait for, never to discard a record: the voters may be running behind a network partition.
   */
  async passOrUseLocal(): Promise<boolean> {
    return this.isQuorumLost || (await this.pass()) || this.isQuorumLost
  }

  /**
   * Resolves to true if `lookup` finds nothing in a current image, to false if it finds the entry, and to
   * null if the controller is unavailable. After null, keep the state and try again. An entry that is present
   * costs no request.
   */
  async isAbsent(lookup: (image: MetadataImage) => unknown): Promise<boolean | null> {
    if (lookup(this.#image) !== undefined) return false
    const isCurrent = await this.pass()
    if (lookup(this.#image) !== undefined) return false
    return isCurrent ? true : null
  }

  #start(catchUp: () => Promise<boolean>): Promise<boolean> {
    this.#queued = null
    const hadQuorum = this.#canReachQuorum()
    this.#running = withTimeout(this.#environment, ATTEMPT_MS_MAX, catchUp(), false)
      .then((isCurrent) => {
        this.#hasFailed = !isCurrent
        return isCurrent
      })
      .finally(() => {
        this.#running = null
        this.#hasFailedWithoutQuorum = !hadQuorum && !this.#canReachQuorum()
      })
    return this.#running
  }
}
