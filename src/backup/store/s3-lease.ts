import type { Environment, Timer } from '../../base/environment.ts'
import { StoreError, type StoreLock } from './object-store.ts'

/** An object that is only written where it is as its writer knows it. */
interface LeaseObject {
  /** Names the place in messages. */
  readonly url: string
  /** @throws StoreError `missing` */
  read(): Promise<{ readonly holder: string; readonly version: string }>
  /** `version` null: there is none yet. Returns the new version. @throws StoreError `exists`, `missing` where it is another one */
  write(text: string, version: string | null): Promise<string>
  delete(): Promise<void>
}

const RENEWED_MS = 5_000
/** From the beginning of the last renewal on, it is held for certain so long … */
const HELD_MS = 20_000
/** … and one that nobody has renewed for so long is nobody's. */
const LEFT_MS = 40_000
const LOOK_MS = 1_000

/**
 * A lock by an object that its holder writes again and again. Others watch it by their own monotonic clocks: no two machines need to agree on the
 * time. What is sent and arrives later than the difference of both bounds is the one case in which two write; backups bear that, since each
 * has a number that only one can take.
 */
export class S3Lease implements StoreLock {
  readonly #object: LeaseObject
  readonly #environment: Environment
  readonly #holder: string
  #version: string
  #renewedMs: number
  #count = 0
  #timer: Timer | null = null
  #isReleased = false

  private constructor(
    object: LeaseObject,
    environment: Environment,
    taken: { readonly holder: string; readonly version: string; readonly sinceMs: number },
  ) {
    this.#object = object
    this.#environment = environment
    this.#holder = taken.holder
    this.#version = taken.version
    this.#renewedMs = taken.sinceMs
    this.#renewLater()
  }

  /** See ObjectStore.lock. */
  static async take(
    object: LeaseObject,
    environment: Environment,
    holder: string,
    patienceMs: number,
    waits: (other: string) => void,
  ): Promise<S3Lease> {
    const endMs = environment.monotonicMs() + patienceMs
    /** The version that was there when it was last looked at, and since when. */
    let seen = { version: '', sinceMs: Number.POSITIVE_INFINITY }
    for (;;) {
      const sinceMs = environment.monotonicMs()
      const left = sinceMs - seen.sinceMs >= LEFT_MS ? seen.version : null
      const version = await unlessOther(() => object.write(holder, left))
      if (version !== null) return new S3Lease(object, environment, { holder, version, sinceMs })
      const present = await unlessOther(() => object.read())
      if (present === null) continue
      if (seen.version !== present.version)
        seen = { version: present.version, sinceMs: environment.monotonicMs() }
      const message = `${object.url}: in use by ${present.holder}`
      if (environment.monotonicMs() >= endMs) throw new StoreError('locked', message)
      waits(message)
      await new Promise<void>((resolve) => environment.setTimer(LOOK_MS, resolve))
    }
  }

  get isHeld(): boolean {
    return !this.#isReleased && this.#environment.monotonicMs() - this.#renewedMs < HELD_MS
  }

  #renewLater(): void {
    this.#timer = this.#environment.setTimer(RENEWED_MS, () => void this.#renew())
  }

  async #renew(): Promise<void> {
    const sinceMs = this.#environment.monotonicMs()
    this.#count++
    try {
      // Another text each time: the version of an object may be the digest of its bytes.
      const version = await unlessOther(() =>
        this.#object.write(`${this.#holder}, renewed ${this.#count} times`, this.#version),
      )
      if (version === null) this.#renewedMs = Number.NEGATIVE_INFINITY
      else {
        this.#version = version
        this.#renewedMs = sinceMs
      }
    } catch {
      // It is tried again for as long as it may be held.
    }
    if (this.isHeld) this.#renewLater()
  }

  async release(): Promise<void> {
    this.#timer?.cancel()
    const wasHeld = this.isHeld
    this.#isReleased = true
    // What others have taken by now is theirs. One that stays is left after a while.
    if (wasHeld) await this.#object.delete().catch(() => {})
  }
}

/** null where the object is another one than was thought. */
async function unlessOther<Result>(work: () => Promise<Result>): Promise<Result | null> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof StoreError && (error.fault === 'exists' || error.fault === 'missing')) return null
    throw error
  }
}
