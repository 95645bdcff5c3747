import type { Environment } from '../../base/environment.ts'
import { JumpGuardedClock } from '../../base/jump-guarded-clock.ts'
import type { Logger } from '../../base/logger.ts'
import { anyValue, type Infer, integerInRange, nullOr, objectOf } from '../../base/peer-schemas.ts'
import { PeriodicTask } from '../../base/timing.ts'
import type { ClockFile } from '../../storage/directory/clock-file.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

const CLOCK_REQUEST = 'clock'
/** Two clocks agree if they differ by at most this much. */
const SKEW_MS_MAX = 10_000
/** The smallest change that counts as a clock step. Smaller changes are measurement noise or NTP slewing. */
const STEP_MS_MIN = 1_000
/** How far a batch's timestamp may be from the clock that it confirms. Producers retry for up to 5 minutes. */
const PRODUCER_SKEW_MS_MAX = 300_000
const POLL_MS = 2_000
/**
 * Clock samples with a longer round trip are discarded. The error of a sample is at most half of its
 * round-trip time.
 */
const ROUND_TRIP_MS_MAX = 2_000
/** How long the last clock reading of an unreachable broker still counts when brokers agree on the time. */
const SAMPLE_AGE_MS_MAX = 3_600_000
/** How many times a starting broker samples the other clocks before it continues without the cluster time. */
const START_ROUNDS_MAX = 5
/** How long the brokers may have no agreed time before that is reported. It is normal during startup. */
const UNKNOWN_MS_MAX = 60_000
const REPORT_INTERVAL_MS = 600_000
const SAVE_INTERVAL_MS = 10_000

const isClockResponse = objectOf({
  /** The system clock, without any correction. */
  systemMs: integerInRange(Number.MIN_SAFE_INTEGER),
  /** The cluster time in epoch milliseconds, or null if the responder does not know it. */
  clusterMs: nullOr(integerInRange(Number.MIN_SAFE_INTEGER)),
})

/**
 * The clocks of another broker. Each is stored as its origin: the time that it shows when this process's
 * monotonic clock is 0. An origin stays valid as time passes, and when the local system clock is set.
 */
interface Sample {
  readonly systemOriginMs: number
  readonly clusterOriginMs: number | null
  /** When the sample was taken, on the monotonic clock. */
  readonly sampledMs: number
}

type ClockPeers = Pick<PeerNetwork, 'request' | 'serve'>

/**
 * The wall clock of a broker, checked against the clocks of the other brokers (ADR 38). All of the broker
 * reads the time from `environment`, so one wrong system clock cannot expire, fire or stamp anything.
 *
 * The cluster time is the time on which a majority of the registered brokers agree. Without a majority, the
 * last cluster time continues on the monotonic clock. A broker that is alone is its own majority, except
 * that it ignores a backward step for a while, also across restarts. This is called a hold (ADR 75). The
 * brokers of one host share a system clock, so they count as one broker here.
 */
export class ClusterClock {
  /**
   * Timers, randomness and clocks for the broker. The wall clock is the time on which a majority of brokers
   * agree.
   */
  readonly environment: Environment
  readonly #system: Environment
  readonly #logger: Logger
  readonly #samples = new Map<number, Sample>()
  readonly #requests = new Map<number, Promise<void>>()
  #peers: ClockPeers | null = null
  /** Lists the other registered brokers. Null until the metadata is loaded. */
  #otherBrokers: (() => readonly number[]) | null = null
  #isFenced: (node: number) => boolean = () => false
  #systemOriginMs = Number.NaN
  /**
   * The cluster time at monotonic time 0, or null if neither this broker nor a peer has seen a majority agree
   * since startup.
   */
  #clusterOriginMs: number | null = null
  /** Whether the system clock agrees with the cluster time. */
  #isSystemClockInSync = false
  /**
   * How far the earliest broker clock that disagrees with the local system clock is from it, or 0 if there is
   * none. `#latestSkewMs` is the same for the latest.
   */
  #earliestSkewMs = 0
  #latestSkewMs = 0
  /** The skews of the clocks that are not before the stored time, ascending, or else that of the stored time. */
  #plausibleSkewsMs: readonly number[] = [0]
  #trackingSinceMs = 0
  #reportedMs: number | null = null
  #poller: PeriodicTask | null = null
  #pollCount = 0
  /** Whether a clock has stepped or a sample has failed since the last poll. */
  #hasChanged = false
  /**
   * Delays the effect of a forward clock step on expiry. Null until `trackBrokers` has determined the cluster
   * time.
   */
  #stepGuard: JumpGuardedClock | null = null
  /** The origin of the time that the previous process stored. A clock before it has been set back. */
  #storedOriginMs = Number.NEGATIVE_INFINITY
  /** The origin before the last forward step. A clock that returns to it has been corrected. */
  #formerOriginMs = Number.NaN
  /** When the current hold began, on the monotonic clock, or null if there is none. */
  #heldSinceMs: number | null = null
  #holdMsMax = () => 0
  /** How far the cluster time is ahead of the system clock during a hold, and otherwise 0. */
  #leadMs = 0
  #file: ClockFile | null = null
  #saver: PeriodicTask | null = null
  #saving = Promise.resolve()

  constructor(system: Environment, logger: Logger) {
    this.#system = system
    this.#logger = logger
    this.environment = {
      wallMs: () => this.#wallMs(),
      appendTimeMs: (producerMs) => this.#appendTimeMs(producerMs),
      leadMs: () => this.#leadMs,
      expiryMs: () => this.#expiryMs(),
      monotonicMs: () => system.monotonicMs(),
      setTimer: (delayMs, callback, isPeriodic) => system.setTimer(delayMs, callback, isPeriodic),
      defer: (callback) => system.defer(callback),
      randomBytes: (count) => system.randomBytes(count),
      random: () => system.random(),
    }
  }

  /** Loads the time that the previous process stored, and keeps `file` current. Call it before `trackBrokers`. */
  async open(file: ClockFile, holdMsMax: () => number): Promise<void> {
    const stored = await file.read()
    const nowMs = this.#system.monotonicMs()
    if (stored !== null) this.#storedOriginMs = stored.wallMs - nowMs
    if (stored?.heldMs) this.#heldSinceMs = nowMs - stored.heldMs
    this.#file = file
    this.#holdMsMax = holdMsMax
    this.#saver = new PeriodicTask(this.#system, SAVE_INTERVAL_MS, () => this.#save()).start()
  }

  /** Responds to the clock requests of other brokers, and polls their clocks until `close`. */
  serve(peers: ClockPeers): void {
    this.#peers = peers
    peers.serve(CLOCK_REQUEST, anyValue, async (sentMs, from): Promise<Infer<typeof isClockResponse>> => {
      // A request carries the sender's system clock, so a broker announces a step by polling the others.
      if (
        typeof sentMs === 'number' &&
        from !== null &&
        this.#hasStepped(from, sentMs - this.#system.monotonicMs())
      )
        void this.sample(from)
      const clusterMs = this.environment.wallMs()
      return { systemMs: this.#system.wallMs(), clusterMs: this.#clusterOriginMs === null ? null : clusterMs }
    })
    this.#poller = new PeriodicTask(this.#system, POLL_MS, async () => {
      await this.#poll()
      if (this.#poller!.isClosed) return
      this.#evaluate()
      this.#report()
    }).start()
  }

  /** Samples one broker in turn while all clocks agree and none has changed, and otherwise all (ADR 95). */
  async #poll(): Promise<void> {
    this.#readSystemClock()
    const nodes = this.#otherBrokers?.() ?? []
    const doAllAgree = this.#isSystemClockInSync && this.#earliestSkewMs === 0 && this.#latestSkewMs === 0
    if (doAllAgree && !this.#hasChanged && nodes.length > 1) {
      await this.sample(nodes[this.#pollCount++ % nodes.length]!)
      if (!this.#hasChanged || this.#poller!.isClosed) return
    }
    this.#hasChanged = false
    await Promise.all(nodes.map((node) => this.sample(node)))
  }

  /** Whether the system clock of `node` has stepped to `originMs` since its last sample. */
  #hasStepped(node: number, originMs: number): boolean {
    return Math.abs(originMs - (this.#samples.get(node)?.systemOriginMs ?? originMs)) >= STEP_MS_MIN
  }

  /**
   * Sets the source of the other registered brokers, one per host. If the cluster time is not known yet,
   * samples their clocks, so that coordinators and services do not start on an unchecked clock.
   */
  async trackBrokers(
    otherBrokers: () => readonly number[],
    isFenced: (node: number) => boolean,
  ): Promise<void> {
    this.#otherBrokers = otherBrokers
    this.#isFenced = isFenced
    this.#trackingSinceMs = this.#system.monotonicMs()
    this.#evaluate()
    // A sample can time out while a broker is busy, which is common during startup.
    for (let round = 0; round < START_ROUNDS_MAX && this.#clusterOriginMs === null; round++) {
      for (const node of otherBrokers()) void this.sample(node)
      while (this.#clusterOriginMs === null && this.#requests.size > 0)
        await Promise.race(this.#requests.values())
    }
    void this.#save()
    this.#stepGuard = new JumpGuardedClock(this.environment, (aheadMs) =>
      this.#logger.warn(
        'the system clock jumped forward; retention and expiry will wait one hour before using the new time',
        { aheadMs },
      ),
    )
  }

  /** Reads the clock of another broker. Resolves when that has succeeded or failed. */
  sample(node: number): Promise<void> {
    const request = this.#requests.get(node) ?? this.#request(node).finally(() => this.#requests.delete(node))
    this.#requests.set(node, request)
    return request
  }

  /** Stops polling, and stores the time. */
  close(): Promise<void> {
    this.#poller?.close()
    this.#saver?.close()
    return this.#save()
  }

  /** Stores the cluster time, if it is known. */
  #save(): Promise<void> {
    this.#saving = this.#saving.then(async () => {
      this.#evaluate()
      if (this.#clusterOriginMs === null) return
      const heldMs = this.#leadMs === 0 ? 0 : this.#system.monotonicMs() - this.#heldSinceMs!
      await this.#file?.write({ wallMs: this.environment.wallMs(), heldMs })
    })
    return this.#saving
  }

  /**
   * How far the system clock is ahead of the cluster time. 0 if they agree, or if the cluster time is
   * unknown.
   */
  get skewMs(): number {
    return this.#isSystemClockInSync || this.#clusterOriginMs === null
      ? 0
      : this.#systemOriginMs - this.#clusterOriginMs
  }

  /** Whether the system clock agrees with the cluster time. */
  get isTrusted(): boolean {
    return this.#isSystemClockInSync
  }

  /** A message for the operator if the system clock is wrong or cannot be checked; otherwise null. */
  get problem(): string | null {
    if (this.#isSystemClockInSync || this.#otherBrokers === null || this.#leadMs > 0) return null
    const paused = 'this broker deletes nothing by age'
    if (this.#clusterOriginMs !== null)
      return `the system clock is ${formatSkew(this.skewMs)} the cluster time, so ${paused}; synchronize the clocks of all brokers`
    const skewMs = this.#earliestSkewMs || this.#latestSkewMs
    if (skewMs !== 0)
      return `the system clock is ${formatSkew(-skewMs)} another broker's and no majority agrees, so ${paused}; synchronize the clocks of all brokers`
    if (this.#system.monotonicMs() - this.#trackingSinceMs < UNKNOWN_MS_MAX) return null
    return `the system clock cannot be compared with a majority of the brokers, so ${paused}; start or unregister the offline brokers`
  }

  /** Returns the cluster time. While that is unknown, returns the earliest plausible broker clock. */
  #wallMs(): number {
    const systemMs = this.#readSystemClock()
    if (this.#isSystemClockInSync) return systemMs
    if (this.#leadMs > 0) return systemMs + this.#leadMs
    if (this.#clusterOriginMs !== null) return Math.floor(this.#clusterOriginMs + this.#system.monotonicMs())
    return systemMs + this.#plausibleSkewsMs[0]!
  }

  /**
   * Returns the cluster time. While that is unknown, the producer's clock breaks the tie between the brokers.
   * If it confirms none, the latest clock applies, because retention would delete a record that is stamped early.
   */
  #appendTimeMs(producerMs: number): number {
    if (this.#clusterOriginMs !== null) return this.#wallMs()
    const systemMs = this.#readSystemClock()
    const timesMs = this.#plausibleSkewsMs.map((skewMs) => systemMs + skewMs)
    return confirmedTime(timesMs, producerMs) ?? timesMs.at(-1)!
  }

  /**
   * Returns the time used for retention and expiry, or 0 if the system clock is not trusted. Uses the
   * earliest broker clock, so that one correct clock protects the data even from a wrong majority.
   */
  #expiryMs(): number {
    const systemMs = this.#readSystemClock()
    const guardedMs = this.#stepGuard?.read() ?? systemMs
    return this.#isSystemClockInSync || this.#leadMs > 0
      ? Math.min(guardedMs, systemMs + this.#earliestSkewMs)
      : 0
  }

  /** Reads the system clock. A step takes effect here, before any caller sees the new time. */
  #readSystemClock(): number {
    const systemMs = this.#system.wallMs()
    const originMs = systemMs - this.#system.monotonicMs()
    if (!(Math.abs(originMs - this.#systemOriginMs) < STEP_MS_MIN)) this.#evaluate(originMs)
    return systemMs
  }

  #evaluate(localOriginMs = this.#system.wallMs() - this.#system.monotonicMs()): void {
    const otherBrokers = this.#otherBrokers?.()
    const oldestMs = this.#system.monotonicMs() - SAMPLE_AGE_MS_MAX
    const samples = [...this.#samples]
      .filter(([node, { sampledMs }]) => sampledMs >= oldestMs && otherBrokers?.includes(node) !== false)
      .map(([, sample]) => sample)
    const origins = [localOriginMs, ...samples.map(({ systemOriginMs }) => systemOriginMs)]
    const knownMs = this.#clusterOriginMs
    // Hysteresis: an out-of-sync clock must return to within half the margin, so that a clock at the limit
    // does not flap.
    const marginMs = this.#isSystemClockInSync || knownMs === null ? SKEW_MS_MAX : SKEW_MS_MAX / 2
    const agreedMs =
      otherBrokers === undefined
        ? null
        : majorityOrigin(origins, this.#countedBrokers(otherBrokers, oldestMs), marginMs)
    const reportedMs = samples.find(({ clusterOriginMs }) => clusterOriginMs !== null)?.clusterOriginMs
    const heldMs = otherBrokers?.length === 0 ? this.#heldOrigin(localOriginMs) : null
    this.#setLead(heldMs === null ? 0 : Math.round(heldMs - localOriginMs))
    const clusterMs = heldMs ?? agreedMs ?? knownMs ?? reportedMs ?? null
    const isNoise = knownMs !== null && clusterMs !== null && Math.abs(clusterMs - knownMs) < STEP_MS_MIN
    if (!isNoise) this.#clusterOriginMs = clusterMs
    if (Math.abs(localOriginMs - this.#systemOriginMs) >= STEP_MS_MIN) this.#hasChanged = true
    this.#systemOriginMs = localOriginMs
    this.#isSystemClockInSync = clusterMs !== null && Math.abs(localOriginMs - clusterMs) <= marginMs
    const skews = origins
      .map((ms) => Math.round(ms - localOriginMs))
      .filter((ms) => Math.abs(ms) > SKEW_MS_MAX)
    this.#earliestSkewMs = Math.min(0, ...skews)
    this.#latestSkewMs = Math.max(0, ...skews)
    const storedSkewMs = Math.round(this.#storedOriginMs - localOriginMs)
    const plausible = [0, ...skews].filter((ms) => ms >= storedSkewMs - SKEW_MS_MAX)
    this.#plausibleSkewsMs = plausible.length > 0 ? plausible.sort((a, b) => a - b) : [storedSkewMs]
    if (clusterMs !== null) this.#reportSetBack((knownMs ?? this.#storedOriginMs) - clusterMs)
  }

  /** Warns if the cluster time has moved back, because the dates that were computed from it do not move. */
  #reportSetBack(backMs: number): void {
    if (backMs <= SKEW_MS_MAX) return
    this.#logger.warn(
      "the broker's time moved back, so counter TTLs, delayed records and retention that began while it was ahead will end late; set those TTLs again",
      { lateMs: Math.round(backMs) },
    )
  }

  /** Returns the origin that a single broker keeps because its clock was set back, or null to follow the clock. */
  #heldOrigin(localOriginMs: number): number | null {
    const knownMs = this.#clusterOriginMs ?? this.#storedOriginMs
    const stepMs = localOriginMs - knownMs
    const nowMs = this.#system.monotonicMs()
    if (stepMs > SKEW_MS_MAX && this.#isSystemClockInSync) this.#formerOriginMs = knownMs
    const isCorrection = Math.abs(localOriginMs - this.#formerOriginMs) <= SKEW_MS_MAX
    const sinceMs = this.#heldSinceMs ?? nowMs
    const isHeld = stepMs < -SKEW_MS_MAX && !isCorrection && nowMs - sinceMs < this.#holdMsMax()
    this.#heldSinceMs = isHeld ? sinceMs : null
    return isHeld ? knownMs : null
  }

  #setLead(leadMs: number): void {
    if (Math.abs(leadMs - this.#leadMs) < STEP_MS_MIN) return
    this.#leadMs = leadMs
    if (leadMs === 0) this.#logger.info('stopped ignoring a backward step of the system clock')
    else
      this.#logger.warn(
        'the system clock was set back, so delays, windows and timestamps continue from the previous time; correct the clock, or set clock.hold.ms=0 if it is right now, because counter TTLs and delayed records that outlast the hold end late',
        { behindMs: leadMs },
      )
  }

  /**
   * Returns the number of brokers of which a majority must agree on the time. After an hour without
   * agreement, it excludes fenced brokers that were unreachable in that hour. Otherwise they would stop
   * retention until they return.
   */
  #countedBrokers(otherBrokers: readonly number[], oldestMs: number): number {
    if (this.#clusterOriginMs !== null) return otherBrokers.length + 1
    const isLongOffline = (node: number): boolean =>
      this.#isFenced(node) &&
      Math.max(this.#trackingSinceMs, this.#samples.get(node)?.sampledMs ?? 0) < oldestMs
    return otherBrokers.filter((node) => !isLongOffline(node)).length + 1
  }

  async #request(node: number): Promise<void> {
    const sentMs = this.#system.monotonicMs()
    const response = await tryRequest(
      this.#peers!,
      node,
      CLOCK_REQUEST,
      this.#system.wallMs(),
      ROUND_TRIP_MS_MAX,
    )
    const sampledMs = this.#system.monotonicMs()
    if (!isClockResponse(response) || sampledMs - sentMs > ROUND_TRIP_MS_MAX) {
      this.#hasChanged = true
      return
    }
    const middleMs = (sentMs + sampledMs) / 2
    if (this.#hasStepped(node, response.systemMs - middleMs)) this.#hasChanged = true
    this.#samples.set(node, {
      systemOriginMs: response.systemMs - middleMs,
      clusterOriginMs: response.clusterMs === null ? null : response.clusterMs - middleMs,
      sampledMs,
    })
    this.#evaluate()
  }

  /**
   * Logs clock problems. Runs only after a poll, so that a simultaneous step of all clocks is not reported as
   * an error.
   */
  #report(): void {
    const nowMs = this.#system.monotonicMs()
    const { problem } = this
    if (problem === null && this.#earliestSkewMs === 0) {
      if (this.#reportedMs !== null) this.#logger.info('the system clock agrees with the other brokers again')
      this.#reportedMs = null
    } else if (this.#reportedMs === null || nowMs - this.#reportedMs >= REPORT_INTERVAL_MS) {
      this.#reportedMs = nowMs
      if (problem !== null) this.#logger.error('detected a clock problem', { problem })
      else
        this.#logger.warn(
          "another broker's clock is behind, which delays retention and expiry; synchronize the clocks of all brokers",
          { behindMs: -this.#earliestSkewMs },
        )
    }
  }
}

/**
 * Returns the origin (wall time at local monotonic time 0) of a clock that a majority of `brokerCount`
 * brokers agree with, or null. The local clock comes first in `origins`, must be within `localMarginMs` of
 * that majority, and is preferred.
 */
function majorityOrigin(
  origins: readonly number[],
  brokerCount: number,
  localMarginMs: number,
): number | null {
  const hasMajority = (originMs: number, index: number): boolean => {
    const marginMs = index === 0 ? localMarginMs : SKEW_MS_MAX
    return origins.filter((ms) => Math.abs(ms - originMs) <= marginMs).length > brokerCount / 2
  }
  return origins.find(hasMajority) ?? null
}

/** Returns the time that is nearest to a producer's timestamp, or null if none is near. */
function confirmedTime(timesMs: readonly number[], producerMs: number): number | null {
  const distanceMs = (ms: number): number => Math.abs(ms - producerMs)
  const nearestMs = timesMs.reduce((bestMs, ms) => (distanceMs(ms) < distanceMs(bestMs) ? ms : bestMs))
  return distanceMs(nearestMs) <= PRODUCER_SKEW_MS_MAX ? nearestMs : null
}

function formatSkew(aheadMs: number): string {
  return `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`
}
