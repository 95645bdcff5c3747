import { groupBy, sumBy } from '../../../base/collections.ts'
import type { Environment, Timer } from '../../../base/environment.ts'
import type { ByteString } from '../../../endpoint/resp-reply.ts'
import type { Owner } from '../../../model/security/owner.ts'
import type { Deferral, Pipeline, Request } from '../state/keyspace-command.ts'

export const BATCH_REQUESTS_MAX = 1_024
/** A batch ends with the request that reaches this size. */
const BATCH_BYTES_MAX = 512 * 1024
const TURN_REQUESTS_MIN = 16
/** A turn is expensive if it takes this many microseconds in total, and per request. */
const EXPENSIVE_TURN_WORK = 2_000
const EXPENSIVE_REQUEST_WORK = 200
/** After an expensive turn, all expensive connections wait for this multiple of its duration. */
const THROTTLE_FACTOR = 9
/** The leader itself paces requests that would cause a longer wait. */
const THROTTLE_MS_MAX = 400
/** Expensive connections are throttled only if another connection was served this recently. */
const CONTENTION_MS = 100
/** The limit on the queued requests of closed connections, which no listener accounts for. */
const CLOSED_BYTES_MAX = 16 * 1024 * 1024
const CLOSED = '-ERR the connection is closed: the command was not run\r\n'
const REVOKED = '-NOAUTH the credentials expired or were revoked: the command was not run\r\n'

/** Receives a RESP-encoded reply. Must not throw. */
export type Respond = (encoded: ByteString) => void

/** The user, database and protocol of a request. `bytes` estimates the size of `caller`. */
export interface Identity {
  readonly caller: Owner
  readonly database: number
  readonly isResp3: boolean
  readonly isRevoked: (() => boolean) | undefined
  readonly bytes: number
}

interface QueuedRequest {
  readonly identity: Identity
  readonly request: Request
  readonly bytes: number
  readonly respond: Respond
}

/** The requests of one connection that have no reply yet. Only `RequestScheduler` uses the fields. */
export class Lane {
  queued: QueuedRequest[] = []
  /** True if the lane is in the rotation. */
  isListed = false
  isPaused = false
  isExpensive = false
  /** True if the first request is long, and waits for its turn on the leader. */
  isDeferred = false
  /** Charges the leader's time to the user's quota. Returns how long the quota suspends the user, in ms. */
  chargeTime: (ms: number) => number = () => 0
  /** The bytes that count against the limit for closed connections. */
  closedBytes = 0
  /** True if the queued requests must be discarded. */
  isAbandoned = false
}

/** One connection's part of a batch. */
interface Turn {
  readonly lane: Lane
  readonly pipeline: Pipeline
}

/**
 * Selects the requests of each batch: round-robin between users, and between the connections of a user.
 *
 * A script cannot be interrupted, so round-robin alone would put a slow script into every batch. Connections
 * with expensive requests therefore share a tenth of the time while other connections are active.
 */
export class RequestScheduler {
  readonly #environment: Environment
  readonly #onReady: () => void
  /** The lanes with requests, starting with the one that has waited longest. */
  #lanes: Lane[] = []
  /** When each user with requests was last served, as a value of `#turnCount`. */
  readonly #lastTurns = new Map<string, number>()
  /** The users whose expensive connections wait, because of a quota or for their turn on the leader. */
  readonly #holds = new Map<string, { readonly endMs: number; readonly timer: Timer }>()
  #turnCount = 0
  #isThrottling = false
  #lastCheap: { readonly lane: Lane; readonly atMs: number } | null = null
  #closedBytes = 0

  /** `onReady` is called when `count` may have increased. */
  constructor(environment: Environment, onReady: () => void) {
    this.#environment = environment
    this.#onReady = onReady
  }

  /** Returns the number of requests that may be sent now. */
  count(): number {
    return sumBy(this.#lanes, (lane) => (this.#isReady(lane) ? lane.queued.length : 0))
  }

  add(lane: Lane, request: QueuedRequest): void {
    lane.queued.push(request)
    this.#list(lane)
    this.#onReady()
  }

  setPaused(lane: Lane, isPaused: boolean): void {
    if (lane.isPaused === isPaused) return
    lane.isPaused = isPaused
    this.#onReady()
  }

  close(lane: Lane): void {
    const bytes = sumBy(lane.queued, (request) => request.bytes)
    lane.isAbandoned = lane.isExpensive || this.#closedBytes + bytes > CLOSED_BYTES_MAX
    this.#closedBytes += bytes - lane.closedBytes
    lane.closedBytes = bytes
    this.setPaused(lane, false)
  }

  /** Selects the next batch. Its requests stay queued until `complete`, which must precede the next call. */
  select(): Turn[] {
    if (this.#closedBytes > 0) this.reject(CLOSED, (lane) => lane.isAbandoned)
    if (this.#lanes.some(isRevoked)) this.reject(REVOKED, isRevoked)
    const lanes = this.#interleaveUsers(this.#lanes.filter((lane) => this.#isReady(lane)))
    const share = Math.max(TURN_REQUESTS_MIN, BATCH_REQUESTS_MAX / lanes.length)
    const turns: Turn[] = []
    let bytes = 0
    let count = 0
    for (const lane of lanes) {
      if (bytes >= BATCH_BYTES_MAX || count >= BATCH_REQUESTS_MAX) break
      const { identity } = lane.queued[0]!
      // A user gets one turn at a time, so further deferred requests would only fill the batch.
      if (lane.isDeferred && turns.some((turn) => turn.lane.isDeferred && userOf(turn.lane) === userOf(lane)))
        continue
      const requests: Request[] = []
      for (const queued of lane.queued) {
        if (queued.identity !== identity || requests.length >= share || bytes >= BATCH_BYTES_MAX) break
        requests.push(queued.request)
        bytes += queued.bytes
      }
      bytes += identity.bytes
      count += requests.length
      const { caller, database, isResp3 } = identity
      const pipeline = { caller, database, isResp3, requests }
      turns.push({ lane, pipeline: lane.isDeferred ? { ...pipeline, isDeferred: true } : pipeline })
    }
    return turns
  }

  /** Delivers the replies of a batch and returns their number. A lane that was served moves to the back. */
  complete(
    turns: readonly Turn[],
    replies: readonly (readonly ByteString[])[],
    work: readonly number[] = [],
    deferrals: readonly Deferral[] = [],
  ): number {
    let expensiveWork = 0
    let cheapLane: Lane | null = null
    for (const [index, { length }] of replies.entries()) {
      if (length === 0) continue
      const { lane, pipeline } = turns[index]!
      lane.isListed = lane.isDeferred = false
      lane.isExpensive = (work[index] ?? 0) >= Math.max(EXPENSIVE_TURN_WORK, length * EXPENSIVE_REQUEST_WORK)
      lane.isAbandoned ||= lane.isExpensive && lane.closedBytes > 0
      if (lane.isExpensive) expensiveWork += work[index]!
      else cheapLane = lane
      this.#lastTurns.set(pipeline.caller.name, ++this.#turnCount)
    }
    for (const [index, turnWork] of work.entries()) {
      const { lane } = turns[index]!
      this.#hold(lane, lane.chargeTime(turnWork / 1_000))
    }
    for (const { position, waitMs } of deferrals) {
      const { lane } = turns[position]!
      lane.isDeferred = lane.isExpensive = true
      lane.isAbandoned ||= lane.closedBytes > 0
      this.#hold(lane, waitMs)
      if (replies[position]!.length > 0 || work[position] === 0) continue
      expensiveWork += work[position]!
      this.#lastTurns.set(userOf(lane), ++this.#turnCount)
    }
    if (cheapLane !== null) this.#lastCheap = { lane: cheapLane, atMs: this.#environment.monotonicMs() }
    if (expensiveWork > 0) this.#throttle(expensiveWork)
    this.#lanes = this.#lanes.filter((lane) => lane.isListed)
    for (const [index, encoded] of replies.entries()) this.#respond(turns[index]!.lane, encoded)
    return sumBy(replies, ({ length }) => length)
  }

  /** Responds to all requests of the matching lanes with an error. No batch may be in flight. */
  reject(error: ByteString, matches: (lane: Lane) => boolean = () => true): void {
    const rejected = this.#lanes.filter(matches)
    for (const lane of rejected) lane.isListed = lane.isDeferred = false
    this.#lanes = this.#lanes.filter((lane) => lane.isListed)
    for (const lane of rejected)
      this.#respond(
        lane,
        lane.queued.map(() => error),
      )
  }

  #respond(lane: Lane, replies: readonly ByteString[]): void {
    const { queued } = lane
    lane.queued = queued.slice(replies.length)
    if (lane.queued.length > 0) this.#list(lane)
    else {
      this.#closedBytes -= lane.closedBytes
      lane.closedBytes = 0
    }
    for (let index = 0; index < replies.length; index++) queued[index]!.respond(replies[index]!)
  }

  #list(lane: Lane): void {
    if (!lane.isListed) this.#lanes.push(lane)
    lane.isListed = true
  }

  #isReady(lane: Lane): boolean {
    if (lane.isPaused || !lane.isExpensive) return !lane.isPaused
    // The leader paces deferred requests, and a throttle could make them miss every turn.
    return (lane.isDeferred || !this.#isThrottling) && !this.#holds.has(userOf(lane))
  }

  /** Holds back the expensive connections of a lane's user. */
  #hold(lane: Lane, durationMs: number): void {
    if (durationMs <= 0) return
    const user = userOf(lane)
    const endMs = this.#environment.monotonicMs() + durationMs
    const current = this.#holds.get(user)
    if (current !== undefined && current.endMs >= endMs) return
    current?.timer.cancel()
    const timer = this.#environment.setTimer(durationMs, () => {
      this.#holds.delete(user)
      this.#onReady()
    })
    this.#holds.set(user, { endMs, timer })
  }

  #throttle(work: number): void {
    const cheap = this.#lastCheap
    if (this.#isThrottling || cheap === null || cheap.lane.isExpensive) return
    if (this.#environment.monotonicMs() - cheap.atMs > CONTENTION_MS) return
    this.#isThrottling = true
    this.#environment.setTimer(Math.min(THROTTLE_MS_MAX, (THROTTLE_FACTOR * work) / 1_000), () => {
      this.#isThrottling = false
      this.#onReady()
    })
  }

  /** Orders the lanes so that users alternate, starting with the user that has waited longest. */
  #interleaveUsers(lanes: Lane[]): Lane[] {
    const byUser = groupBy(lanes, userOf)
    for (const user of this.#lastTurns.keys()) if (!byUser.has(user)) this.#lastTurns.delete(user)
    if (byUser.size === 1) return lanes
    return [...byUser]
      .flatMap(([user, own]) =>
        own.map((lane, rank) => ({ lane, rank, turn: this.#lastTurns.get(user) ?? 0 })),
      )
      .sort((a, b) => a.rank - b.rank || a.turn - b.turn)
      .map(({ lane }) => lane)
  }
}

function userOf(lane: Lane): string {
  return lane.queued[0]!.identity.caller.name
}

/** A client can hold back its requests for a long time, by reading the earlier replies slowly. */
function isRevoked(lane: Lane): boolean {
  return lane.queued[0]!.identity.isRevoked?.() === true
}
