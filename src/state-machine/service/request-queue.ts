import { groupBy, sumBy } from '../../base/collections.ts'
import type { Environment, Timer } from '../../base/environment.ts'

/** How a service's queued requests form batches. */
export interface Batching {
  readonly countMax: number
  /** A batch ends with the request that reaches this size. The service chooses the unit. */
  readonly sizeMax: number
  /**
   * If true, one batch is in flight, and the requests that arrive meanwhile share the next commit. Otherwise,
   * each lane is sent separately, in the event loop iteration of its requests.
   */
  readonly isSerial: boolean
}

/** The client behind a request. Consecutive requests share a turn only if they have the same object. */
export interface RequestOrigin {
  readonly user: string
  /** The size that the origin adds to a batch, for each turn. Default: 0. */
  readonly size?: number
  readonly isRevoked?: (() => boolean) | undefined
}

/** One lane's part of a batch. */
export interface Turn<Request, Origin = RequestOrigin> {
  readonly origin: Origin
  readonly requests: readonly Request[]
  /** True if the leader has deferred the first request before. */
  readonly isDeferred: boolean
}

/** The rest of the turn at `position` is long, and must be sent again after `waitMs`. */
export interface Deferral {
  readonly position: number
  readonly waitMs: number
}

/** The outcome of some turns. In a serial queue, a request without a reply did not run, and is sent again. */
export interface BatchOutcome<Reply> {
  /** For each turn, the replies to its first requests. Trailing turns may be absent. */
  readonly replies: readonly (readonly Reply[])[]
  /** For each entry of `replies`, the estimated CPU or I/O time in microseconds. */
  readonly work?: readonly number[]
  readonly deferrals?: readonly Deferral[]
  /** Set if the next batch would probably fail too. It is the reply to all requests that are still queued. */
  readonly outage?: Reply
}

/** Turns the requests of its lanes into commands for the partition. */
export interface BatchSender<Request, Reply, Origin = RequestOrigin> {
  /** Must not reject. */
  send(turns: readonly Turn<Request, Origin>[]): Promise<BatchOutcome<Reply>>
  /** The replies to requests that are discarded. Required if a lane can be closed, or an origin revoked. */
  readonly discarded?: { readonly closed: Reply; readonly revoked: Reply }
}

/** A command that several requests of one user share, whichever connections they come from. */
export interface SharedCommand<Request, Reply> extends RequestOrigin {
  /** Requests with the same name share the command. It must differ between users. */
  readonly name: string
  /** Decides when the command is sent, unless the queue is serial. Default: at the end of the event loop iteration. */
  readonly loop?: Pick<Environment, 'defer'> | undefined
  /** Submits the command, and resolves to one reply per request. */
  send(requests: readonly Request[]): Promise<readonly Reply[]>
}

interface QueuedRequest {
  readonly origin: RequestOrigin
  readonly request: unknown
  readonly size: number
  readonly respond: (reply: never) => void
}

interface LaneOptions {
  /** Charges the leader's time to the user's quota. Returns how long the quota suspends the user, in ms. */
  readonly chargeTime?: (ms: number) => number
  /** The command that the lane's requests share, if they have one. */
  readonly command?: SharedCommand<unknown, unknown>
}

/** Requests that run, and get their replies, in order. Only `RequestQueue` changes the fields. */
export class Lane<Request = unknown, Reply = unknown, Origin = RequestOrigin> {
  readonly sender: BatchSender<Request, Reply, Origin>
  readonly options: LaneOptions
  queued: QueuedRequest[] = []
  /** The size of the requests that have no reply yet, including those in flight. */
  size = 0
  isPaused = false
  isExpensive = false
  /** True if the first request is long, and waits for its turn on the leader. */
  isDeferred = false
  /** The size that counts against the limit for closed connections. */
  closedSize = 0
  /** True if the queued requests must be discarded. */
  isAbandoned = false

  constructor(sender: BatchSender<Request, Reply, Origin>, options: LaneOptions = {}) {
    this.sender = sender
    this.options = options
  }
}

interface LaneTurn extends Turn<unknown> {
  readonly lane: Lane
  readonly entries: QueuedRequest[]
}

const TURN_REQUESTS_MIN = 16
/** A turn is expensive if it takes this many microseconds in total, and per request. */
const EXPENSIVE_TURN_WORK = 2_000
const EXPENSIVE_REQUEST_WORK = 200
/** After an expensive turn, all expensive lanes wait for this multiple of its duration. */
const THROTTLE_FACTOR = 9
/** The leader itself paces requests that would cause a longer wait. */
const THROTTLE_MS_MAX = 400
/** Expensive lanes are throttled only if another lane was served this recently. */
const CONTENTION_MS = 100
/** The queued requests of closed connections, which no listener accounts for, may fill this many batches. */
const CLOSED_BATCHES_MAX = 32
/** How long a batch waits for more requests, as a fraction of the previous batch's duration. */
const LINGER_FRACTION = 1 / 4
/** A shorter wait is below the timer resolution, and is skipped. */
const LINGER_MS_MIN = 1
const LINGER_MS_MAX = 5
/** A batch starts after this many event loop iterations without a new request, unless it lingers. */
const IDLE_ITERATIONS_MAX = 3

/**
 * The requests that wait on this broker for one partition of a service. Decides when a batch starts, and what it holds.
 *
 * **When.** Clients often send their next request right after a reply, and would miss a batch that started
 * immediately. A serial queue therefore waits for as many requests as there were before, as long as more keep
 * arriving. After a slow batch, it lingers for a fraction of that batch's duration. If a batch could not take all
 * requests, the next one starts immediately. New input is then read during its fsync, instead of before it.
 *
 * **What.** Users take turns, and so do the lanes of a user. A script cannot be interrupted, so round-robin alone
 * would put a slow script into every batch. Lanes with expensive requests therefore share a tenth of the time while
 * other lanes are active.
 */
export class RequestQueue {
  readonly #environment: Environment
  readonly #batching: Batching
  /** The lanes with requests, starting with the one that has waited longest. */
  readonly #lanes = new Set<Lane>()
  /** The lanes of `share` that have requests, by the name of their command. */
  readonly #shared = new Map<string, Lane>()
  /** When each user with requests was last served, as a value of `#turnCount`. */
  readonly #lastTurns = new Map<string, number>()
  /** The users whose expensive lanes wait, because of a quota or for their turn on the leader. */
  readonly #holds = new Map<string, { readonly endMs: number; readonly timer: Timer }>()
  #turnCount = 0
  #isThrottling = false
  #lastCheap: { readonly lane: Lane; readonly atMs: number } | null = null
  #closedSize = 0
  #isCheckScheduled = false
  #isInFlight = false
  /** The number of requests expected in the next batch. */
  #expectedCount = 0
  /** The number of ready requests at the end of the previous event loop iteration. */
  #lastCount = 0
  #idleIterations = 0
  #lingerTimer: Timer | null = null

  constructor(environment: Environment, batching: Batching) {
    this.#environment = environment
    this.#batching = batching
  }

  /** Adds a request to a lane. `respond` must not throw. */
  add<Request, Reply, Origin extends RequestOrigin>(
    lane: Lane<Request, Reply, Origin>,
    origin: Origin,
    request: Request,
    size: number,
    respond: (reply: Reply) => void,
  ): void {
    const count = lane.queued.push({ origin, request, size, respond })
    lane.size += size
    if (count === 1) this.#lanes.add(lane)
    if (this.#batching.isSerial) this.#schedule()
    else if (count >= this.#batching.countMax) this.#flush(lane)
    else if (count === 1) (lane.options.command?.loop ?? this.#environment).defer(() => this.#flush(lane))
  }

  /** Adds a request to the lane of its command. `size` must be a positive integer. Rejects if `command.send` does. */
  share<Request, Reply>(
    command: SharedCommand<Request, Reply>,
    request: Request,
    size: number,
  ): Promise<Reply> {
    const lane = this.#shared.get(command.name) ?? this.#openShared(command)
    return new Promise((respond) => this.add(lane, lane.options.command!, request, size, respond as never))
  }

  /** Sends only one lane, because the work is charged to the user whose time slice is running. */
  #flush(lane: Lane): void {
    while (lane.queued.length > 0) this.#send(this.#select([lane]), () => {})
  }

  #openShared(command: SharedCommand<unknown, unknown>): Lane {
    const send = ([turn]: readonly Turn<unknown>[]) =>
      command.send(turn!.requests).then(
        (replies) => ({ replies: [replies] }),
        (error) => ({ replies: [turn!.requests.map(() => Promise.reject(error))] }),
      )
    const lane = new Lane({ send }, { command })
    this.#shared.set(command.name, lane)
    return lane
  }

  /** Holds back a lane's queued requests, or releases them. */
  setPaused(lane: Lane, isPaused: boolean): void {
    if (lane.isPaused === isPaused) return
    lane.isPaused = isPaused
    this.#schedule()
  }

  /** Call when a lane's client has gone. Its queued requests still run, unless they are expensive or too many. */
  close(lane: Lane): void {
    const sizeMax = CLOSED_BATCHES_MAX * this.#batching.sizeMax
    lane.isAbandoned = lane.isExpensive || this.#closedSize + lane.size > sizeMax
    this.#closedSize += lane.size - lane.closedSize
    lane.closedSize = lane.size
    this.setPaused(lane, false)
  }

  /** Checks the queue at the end of the event loop iteration. */
  #schedule(): void {
    if (this.#isCheckScheduled || this.#isInFlight) return
    this.#isCheckScheduled = true
    this.#environment.defer(this.#check)
  }

  readonly #check = (): void => {
    this.#isCheckScheduled = false
    if (this.#isInFlight) return
    const count = this.#readyCount()
    this.#idleIterations = count === this.#lastCount ? this.#idleIterations + 1 : 0
    this.#lastCount = count
    const isIdle = this.#idleIterations >= IDLE_ITERATIONS_MAX
    if (count >= this.#expectedCount || (isIdle && this.#lingerTimer === null)) this.#startBatch()
    else if (!isIdle) this.#schedule()
  }

  #readyCount(): number {
    let count = 0
    for (const lane of this.#lanes) if (this.#isReady(lane)) count += lane.queued.length
    return count
  }

  #startBatch(): void {
    const environment = this.#environment
    this.#lingerTimer?.cancel()
    this.#lingerTimer = null
    this.#lastCount = 0
    const queuedCount = this.#readyCount()
    if (queuedCount === 0) return
    this.#isInFlight = true
    const startedMs = environment.monotonicMs()
    const turns = this.#select(this.#interleaveUsers(this.#readyLanes()))
    // A batch of reads can complete without yielding, and a series of such batches would block the event loop.
    let hasYielded = false
    // A single request leaves no backlog, so it does not pay for an iteration to find out.
    if (queuedCount > 1)
      environment.defer(() => {
        hasYielded = true
      })
    this.#send(turns, (count) => {
      this.#isInFlight = false
      const readyCount = this.#readyCount()
      this.#expectedCount = Math.min(this.#batching.countMax, count + readyCount)
      this.#idleIterations = 0
      if (hasYielded && count > 0 && count < queuedCount) return this.#startBatch()
      this.#linger(Math.min(LINGER_MS_MAX, LINGER_FRACTION * (environment.monotonicMs() - startedMs)))
      if (readyCount > 0) this.#schedule()
    })
  }

  #linger(lingerMs: number): void {
    if (lingerMs < LINGER_MS_MIN) return
    this.#lingerTimer = this.#environment.setTimer(lingerMs, () => {
      this.#lingerTimer = null
      // Otherwise, a trickle of new requests would delay the queued ones until the batch is full.
      if (this.#readyCount() > 0) this.#expectedCount = 0
      this.#schedule()
    })
  }

  /** Passes turns to their senders. `onComplete` receives the number of replies. */
  #send(turns: readonly LaneTurn[], onComplete: (count: number) => void): void {
    const bySender = groupBy(turns, ({ lane }) => lane.sender)
    let pendingCount = bySender.size
    let replyCount = 0
    if (pendingCount === 0) onComplete(0)
    for (const [sender, own] of bySender)
      void sender.send(own).then((outcome) => {
        replyCount += this.#complete(own, outcome)
        if (--pendingCount === 0) onComplete(replyCount)
      })
  }

  /** Takes the requests of the next batch from their lanes. */
  #select(lanes: readonly Lane[]): LaneTurn[] {
    const { countMax, sizeMax } = this.#batching
    const share = Math.max(TURN_REQUESTS_MIN, countMax / lanes.length)
    const turns: LaneTurn[] = []
    let size = 0
    let count = 0
    for (const lane of lanes) {
      if (size >= sizeMax || count >= countMax) break
      const { queued, isDeferred } = lane
      const { origin } = queued[0]!
      // A user gets one turn at a time, so further deferred requests would only fill the batch.
      if (isDeferred && turns.some((turn) => turn.isDeferred && turn.origin.user === origin.user)) continue
      const requests: unknown[] = []
      for (const entry of queued) {
        if (entry.origin !== origin || requests.length >= share || size >= sizeMax) break
        requests.push(entry.request)
        size += entry.size
      }
      size += origin.size ?? 0
      count += requests.length
      turns.push({ lane, origin, requests, isDeferred, entries: this.#take(lane, requests.length) })
    }
    return turns
  }

  /** Removes a lane's first requests. In a serial queue, the lane keeps its position until one of them has run. */
  #take(lane: Lane, count: number): QueuedRequest[] {
    const { queued } = lane
    lane.queued = count === queued.length ? [] : queued.splice(count)
    if (!this.#batching.isSerial && lane.queued.length === 0) this.#lanes.delete(lane)
    return queued
  }

  /** Returns the lanes that may have a turn. Discards the requests of abandoned lanes and revoked credentials. */
  #readyLanes(): Lane[] {
    const ready: Lane[] = []
    for (const lane of [...this.#lanes]) {
      if (lane.isAbandoned) this.#discard(lane, lane.sender.discarded!.closed)
      // A client can hold back its requests for a long time, by reading the earlier replies slowly.
      else if (lane.queued[0]!.origin.isRevoked?.()) this.#discard(lane, lane.sender.discarded!.revoked)
      else if (this.#isReady(lane)) ready.push(lane)
    }
    return ready
  }

  #isReady(lane: Lane): boolean {
    if (lane.isPaused || !lane.isExpensive) return !lane.isPaused
    // The leader paces deferred requests, and a throttle could make them miss every turn.
    return (lane.isDeferred || !this.#isThrottling) && !this.#holds.has(userOf(lane))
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

  /** Delivers the replies to some turns. Returns their number, or 0 in an outage. */
  #complete(turns: readonly LaneTurn[], outcome: BatchOutcome<unknown>): number {
    const { replies, outage } = outcome
    if (this.#batching.isSerial) this.#account(turns, outcome)
    for (let index = 0; index < turns.length; index++) {
      const { lane, entries } = turns[index]!
      const own = replies[index] ?? []
      if (own.length < entries.length) lane.queued = entries.slice(own.length).concat(lane.queued)
      if (own.length > 0) this.#respond(lane, entries, own)
    }
    if (outage === undefined) return sumBy(replies, ({ length }) => length)
    for (const lane of [...this.#lanes]) this.#discard(lane, outage)
    return 0
  }

  /** Records which users were served and what that cost, and holds back the lanes that must wait as a result. */
  #account(turns: readonly LaneTurn[], { replies, work = [], deferrals = [] }: BatchOutcome<unknown>): void {
    let expensiveWork = 0
    let cheapLane: Lane | null = null
    for (let index = 0; index < replies.length; index++) {
      const { length } = replies[index]!
      const { lane, origin } = turns[index]!
      const turnWork = work[index] ?? 0
      this.#hold(origin.user, lane.options.chargeTime?.(turnWork / 1_000) ?? 0)
      if (length === 0) continue
      lane.isDeferred = false
      lane.isExpensive = turnWork >= Math.max(EXPENSIVE_TURN_WORK, length * EXPENSIVE_REQUEST_WORK)
      lane.isAbandoned ||= lane.isExpensive && lane.closedSize > 0
      if (lane.isExpensive) expensiveWork += turnWork
      else cheapLane = lane
      this.#lastTurns.set(origin.user, ++this.#turnCount)
    }
    for (const { position, waitMs } of deferrals) {
      const { lane, origin } = turns[position]!
      lane.isDeferred = lane.isExpensive = true
      lane.isAbandoned ||= lane.closedSize > 0
      this.#hold(origin.user, waitMs)
      if (replies[position]!.length > 0 || work[position] === 0) continue
      expensiveWork += work[position]!
      this.#lastTurns.set(origin.user, ++this.#turnCount)
    }
    if (cheapLane !== null) this.#lastCheap = { lane: cheapLane, atMs: this.#environment.monotonicMs() }
    if (expensiveWork > 0) this.#throttle(expensiveWork)
  }

  #discard(lane: Lane, reply: unknown): void {
    const entries = lane.queued.splice(0)
    lane.isDeferred = false
    this.#respond(
      lane,
      entries,
      entries.map(() => reply),
    )
  }

  /** Replies to the first of the `entries` that were taken from a lane, and moves the lane to the back. */
  #respond(lane: Lane, entries: readonly QueuedRequest[], replies: readonly unknown[]): void {
    this.#lanes.delete(lane)
    if (lane.queued.length > 0) this.#lanes.add(lane)
    else {
      this.#closedSize -= lane.closedSize
      lane.closedSize = 0
    }
    for (let index = 0; index < replies.length; index++) {
      lane.size -= entries[index]!.size
      entries[index]!.respond(replies[index] as never)
    }
    if (lane.options.command && lane.size === 0) this.#shared.delete(lane.options.command.name)
  }

  /** Holds back the expensive lanes of a user. */
  #hold(user: string, durationMs: number): void {
    if (durationMs <= 0) return
    const endMs = this.#environment.monotonicMs() + durationMs
    const current = this.#holds.get(user)
    if (current !== undefined && current.endMs >= endMs) return
    current?.timer.cancel()
    const timer = this.#environment.setTimer(durationMs, () => {
      this.#holds.delete(user)
      this.#schedule()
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
      this.#schedule()
    })
  }
}

function userOf(lane: Lane): string {
  return lane.queued[0]!.origin.user
}
