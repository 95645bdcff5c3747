import { ByteBudget } from '../base/byte-budget.ts'
import type { Environment } from '../base/environment.ts'
import { faultFields, type Logger } from '../base/logger.ts'
import type { ConsumedRecord } from '../client/record.ts'
import { backoff, RETRY_POLICY } from '../client/retry.ts'
import { Activity } from './activity.ts'
import type { Delivery } from './group-client.ts'
import type { Handler } from './handler.ts'
import { type FoundRecord, foundRecord } from './retried-record.ts'
import type { RetryDelays } from './retry-delays.ts'
import { SharedSignal } from './shared-signal.ts'

/** The places for records that failed. Both resolve when the record is there for good. */
export interface Refuge {
  /** Has the record come again after a time. */
  retryLater(record: FoundRecord, error: unknown, delayMs: number): Promise<void>
  bury(record: FoundRecord, error: unknown): Promise<void>
}

/** The way in which deliveries are worked off. */
interface Ways {
  readonly handler: Handler
  readonly delays: RetryDelays
  /** `key`: a record that waits for its retry keeps those of its key behind it, and so waits here. */
  readonly order: 'none' | 'key'
  /** How many handlers may run at a time. */
  readonly concurrency: number
  readonly refuge: Refuge
  /** The topic whose records were read before, elsewhere. */
  readonly retryTopic: string
  readonly environment: Environment
  readonly logger: Logger
}

/** The state of a delivery that all its lanes share. */
interface Course {
  readonly ending: SharedSignal
  /** Fires when what handlers come to does not count any more. */
  readonly late: AbortSignal
  readonly progress: Progress
  readonly activity: Activity
}

/** How long handlers may go on when their delivery ends. */
const GRACE_MS = 10_000

/** The worker of a consumer: has each record of its deliveries handled, tried again, or put with the dead letters. */
export class DeliveryWork {
  readonly #ways: Ways
  readonly #places: ByteBudget

  constructor(ways: Ways) {
    this.#ways = ways
    this.#places = new ByteBudget(ways.concurrency)
  }

  /**
   * Resolves when all records are done; or, once the delivery ends, when nobody works on them any more or has had his time for that. What a
   * handler comes to later does not count.
   */
  async run(delivery: Delivery): Promise<void> {
    const { records } = delivery
    const { order, environment } = this.#ways
    const ending = new SharedSignal(delivery.ending)
    const late = new AbortController()
    const activity = new Activity(delivery)
    const course = { ending, late: late.signal, progress: new Progress(delivery), activity }
    const places: Place[] = []
    const running: Promise<void>[] = []
    for (const lane of order === 'key' ? lanesByKey(records) : records.map((record) => [record])) {
      const place = new Place(this.#places)
      if (!(await place.take(ending))) break
      places.push(place)
      activity.begin()
      running.push(this.#runLane(lane, place, course))
    }
    activity.end()
    const isOver = new AbortController()
    const settled = Promise.all(running).then(() => isOver.abort())
    await firedOrPassed(environment, Number.POSITIVE_INFINITY, ending, isOver.signal)
    if (!isOver.signal.aborted) await firedOrPassed(environment, GRACE_MS, isOver.signal)
    if (isOver.signal.aborted) return settled
    late.abort()
    // A handler that never ends must not keep those of later deliveries from theirs.
    for (const place of places) place.release()
  }

  /** Works off records one after the other, and gives the place back. */
  async #runLane(lane: readonly ConsumedRecord[], place: Place, course: Course): Promise<void> {
    for (const record of lane) {
      if (course.ending.aborted || !(await this.#settle(record, place, course)) || course.late.aborted) break
      course.progress.done(record)
    }
    place.release()
    course.activity.end()
  }

  /** Resolves to whether the record is done: handled, or safe where it waits for its retry or lies with the dead letters. */
  async #settle(read: ConsumedRecord, place: Place, course: Course): Promise<boolean> {
    const { delays, order, refuge, retryTopic, environment } = this.#ways
    const { ending, late, activity } = course
    for (let found = foundRecord(read, retryTopic); ; ) {
      if (!(await place.take(ending))) return false
      const failure = await this.#handle(found, late)
      if (late.aborted) return false
      if (failure === null) return true
      // Whatever comes now may take long, and is no work of a handler.
      place.release()
      const { error } = failure
      const firstFailedMs = found.firstFailedMs ?? environment.wallMs()
      found = { record: found.record, attempts: found.attempts + 1, firstFailedMs }
      const delayMs = isHopeless(error) ? null : delays(found.attempts, environment.random())
      this.#tell(found, error, delayMs)
      const failed = found
      if (delayMs === null) return this.#untilSafe(() => refuge.bury(failed, error), course)
      if (order === 'none') return this.#untilSafe(() => this.#postpone(failed, error, delayMs), course)
      await activity.wait(firedOrPassed(environment, delayMs, ending))
    }
  }

  /** null: it went well. */
  async #handle({ record, attempts }: FoundRecord, signal: AbortSignal): Promise<{ error: unknown } | null> {
    try {
      await this.#ways.handler(record, { attempt: attempts + 1, signal })
      return null
    } catch (error) {
      return { error: tellable(error) }
    }
  }

  /** Has the record come again; one that the waiting room never takes, since it is too large, is a dead letter. */
  async #postpone(failed: FoundRecord, error: unknown, delayMs: number): Promise<void> {
    const { refuge, logger } = this.#ways
    try {
      await refuge.retryLater(failed, error, delayMs)
    } catch (refusal) {
      if (!isHopeless(causeOf(refusal))) throw refusal
      logger.error(
        'failed to write a record to the delay topic (where it waits for its retry); sending it to the dead-letter topic',
        faultFields(refusal),
      )
      await refuge.bury(failed, error)
    }
  }

  #tell({ record, attempts }: FoundRecord, error: unknown, delayMs: number | null): void {
    const { topic, partition, offset } = record
    const fields = { topic, partition, offset, attempts, ...faultFields(error) }
    if (delayMs === null)
      this.#ways.logger.error(
        'record handler failed and will not be retried; sending the record to the dead-letter topic',
        fields,
      )
    else this.#ways.logger.warn('record handler failed; the record will be retried', { ...fields, delayMs })
  }

  /** Tries to write until that succeeds. Resolves to whether it did before the delivery ended. */
  async #untilSafe(write: () => Promise<void>, { ending, activity }: Course): Promise<boolean> {
    const { environment, logger } = this.#ways
    for (let tries = 0; ; tries++) {
      try {
        await write()
        return true
      } catch (error) {
        logger.error(
          'consumer failed to write a record that its handler could not process to the retry delay topic or dead-letter topic; retrying the write',
          faultFields(error),
        )
        if (ending.aborted) return false
        const pauseMs = backoff(RETRY_POLICY, tries, environment.random())
        await activity.wait(firedOrPassed(environment, pauseMs, ending))
      }
    }
  }
}

/** One of the places for handlers that run, and whether it is taken. */
class Place {
  readonly #places: ByteBudget
  #isTaken = false

  constructor(places: ByteBudget) {
    this.#places = places
  }

  /** Resolves to false where `ending` fires before it is this one's turn, and at once where it has the place. */
  async take(ending: SharedSignal): Promise<boolean> {
    if (ending.aborted) return false
    if (this.#isTaken) return true
    this.#isTaken = await new Promise<boolean>((resolve) => {
      const giveUp = (): void => {
        if (this.#places.withdraw(granted)) resolve(false)
      }
      const granted = (): void => {
        ending.removeEventListener('abort', giveUp)
        resolve(true)
      }
      if (this.#places.take(1, granted)) resolve(true)
      else ending.addEventListener('abort', giveUp)
    })
    return this.#isTaken
  }

  release(): void {
    if (this.#isTaken) this.#places.release(1)
    this.#isTaken = false
  }
}

/** The records of a delivery that are done, of which the first ones need not come again. */
class Progress {
  readonly #delivery: Delivery
  readonly #done = new Set<ConsumedRecord>()
  #count = 0

  constructor(delivery: Delivery) {
    this.#delivery = delivery
  }

  done(record: ConsumedRecord): void {
    const { records } = this.#delivery
    this.#done.add(record)
    const before = this.#count
    while (this.#count < records.length && this.#done.delete(records[this.#count]!)) this.#count++
    if (this.#count > before) this.#delivery.done(records[this.#count - 1]!.offset + 1)
  }
}

/** The records of each key, in order; one without a key is for itself. */
function lanesByKey(records: readonly ConsumedRecord[]): ConsumedRecord[][] {
  const lanes = new Map<string | ConsumedRecord, ConsumedRecord[]>()
  for (const read of records) {
    const name = read.key === null ? read : read.key.toString('latin1')
    const lane = lanes.get(name)
    if (lane === undefined) lanes.set(name, [read])
    else lane.push(read)
  }
  return [...lanes.values()]
}

/** The first cause of an error: kafkajs says of all that it has given up that no retry helps. */
function causeOf(error: unknown): unknown {
  return error instanceof Error && error.cause instanceof Error ? causeOf(error.cause) : error
}

/** The error that a handler has thrown, or another one where that can't be written as a text. */
function tellable(error: unknown): unknown {
  if (error === null || typeof error !== 'object') return error
  const message = 'message' in error ? error.message : error
  if (error instanceof Error && typeof message === 'string') return error
  const text =
    typeof message === 'string'
      ? message
      : (jsonText(message) ?? 'the record handler threw an error with no message')
  return Object.assign(new Error(text), { ...error, message: text })
}

function jsonText(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    return undefined
  }
}

/** Whether an error says itself that no retry helps. */
function isHopeless(error: unknown): boolean {
  return error instanceof Error && 'retriable' in error && error.retriable === false
}

/** Resolves when the time has passed or one of the signals has fired. */
function firedOrPassed(
  environment: Environment,
  delayMs: number,
  ...signals: readonly (AbortSignal | SharedSignal)[]
): Promise<void> {
  return new Promise((resolve) => {
    const timer = delayMs === Number.POSITIVE_INFINITY ? null : environment.setTimer(delayMs, () => end())
    const end = (): void => {
      timer?.cancel()
      for (const signal of signals) signal.removeEventListener('abort', end)
      resolve()
    }
    for (const signal of signals) signal.addEventListener('abort', end)
    if (signals.some(({ aborted }) => aborted)) end()
  })
}
