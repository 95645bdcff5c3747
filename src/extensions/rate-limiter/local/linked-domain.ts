import type { Environment } from '../../../base/environment.ts'
import type { Infer } from '../../../base/peer-schemas.ts'
import type { Rejected } from '../../../state-machine/pending-requests.ts'
import type { LinkedResource } from '../../../state-machine/service/linked-resource.ts'
import { CHECK_WORK_PER_ITERATION_MAX, type CheckResult } from '../checks/evaluate-check.ts'
import type { LimitCheck } from '../checks/limit-check.ts'
import {
  grantCountOf,
  isChecksResponse,
  isSyncResponse,
  LINK_ITEMS_MAX,
  SYNC_BYTES_MAX,
  SYNC_GRANTS_MAX,
  SYNC_KEYS_LENGTH_MAX,
  SYNC_REPORTS_MAX,
} from '../checks/link-messages.ts'
import { THROTTLE_DOMAIN } from '../rules/key-partitioning.ts'
import { isLimitName, LIMIT_NAME_REQUIREMENT, stableHashHex } from '../rules/limit-rule.ts'
import type {
  KeySyncResult,
  KeyUsageReport,
  UsageSyncRequest,
  UsageSyncResponse,
} from '../state/usage-sync.ts'
import { CachedDomain, type DomainOptions } from './cached-domain.ts'
import { type CheckBatchResult, type CheckOrigin, needsLeader } from './send-checks.ts'

const TIMEOUT_MS = 2_000
/** The size at which a request is full, which is well below the default of `http.request.max.bytes`. */
const REQUEST_BYTES = 512 * 1024
/** Leaves space for the other fields of a sync request. */
const SYNC_REPORT_BYTES = SYNC_BYTES_MAX - 4096
/** The maximum number of concurrent requests with forwarded checks. Further checks wait, and share a request. */
const IN_FLIGHT_MAX = 64
const WAITING_MAX = 10_000
const FENCE_ERROR = {
  error: 'a fencing token cannot be used in a domain whose home is another cluster',
  isInvalid: true,
} as const

/** One client's checks on their way to the home cluster. `idempotency` is set if they must be sent alone. */
interface Forward {
  readonly checks: readonly LimitCheck[]
  readonly idempotency: NonNullable<CheckOrigin>['idempotency']
  readonly bytes: number
  readonly queuedMs: number
  readonly resolve: (result: CheckBatchResult) => void
}

/**
 * One broker's part in a rate limit domain whose home is another cluster (ADR 100). It decides checks from a
 * `CachedDomain` that syncs with the home, and forwards the others.
 */
export class LinkedDomain {
  readonly cached: CachedDomain
  readonly #home: LinkedResource
  readonly #environment: Environment
  readonly #waiting: Forward[] = []
  #inFlightCount = 0
  /** Why the latest sync failed, or null. While it is set, checks do not wait for the home. */
  #failure: string | null = null

  constructor(home: LinkedResource, options: DomainOptions) {
    this.#home = home
    this.#environment = options.environment
    this.cached = new CachedDomain(home.name, {
      ...options,
      remote: { sync: (request) => this.#sync(request) },
    })
    home.closed.addEventListener('abort', () => this.cached.close())
  }

  /** Keeps the rules current without checks, so that `on_error` is known when contact is lost. */
  refresh(): void {
    this.cached.markActive()
  }

  async check(checks: readonly LimitCheck[], origin: CheckOrigin): Promise<CheckBatchResult> {
    const { cached } = this
    if (origin?.fence !== undefined) return { results: checks.map(() => FENCE_ERROR), nowMs: 0 }
    cached.markActive()
    const local: (CheckResult | null)[] = []
    let work = 0
    for (const check of checks) {
      local.push(needsLeader(origin) ? null : cached.decide(check))
      work += cached.takeWork()
      if (work < CHECK_WORK_PER_ITERATION_MAX) continue
      work = 0
      await new Promise<void>((resolve) => this.#environment.defer(resolve))
    }
    const undecided = checks.filter((_, index) => local[index] === null)
    const { results, nowMs } =
      undecided.length === 0 ? { results: [], nowMs: cached.nowMs } : await this.#forward(undecided, origin)
    let next = 0
    return { results: local.map((result) => result ?? results[next++]!), nowMs }
  }

  #forward(checks: readonly LimitCheck[], origin: CheckOrigin): Promise<CheckBatchResult> | CheckBatchResult {
    if (this.#failure !== null || this.#waiting.length >= WAITING_MAX) return this.#unavailable(checks)
    return new Promise((resolve) => {
      const queuedMs = this.#environment.monotonicMs()
      const forward = { checks, idempotency: origin?.idempotency, bytes: bytesOf(checks), queuedMs, resolve }
      if (this.#waiting.push(forward) === 1) this.#environment.defer(() => this.#sendWaiting())
    })
  }

  #sendWaiting(): void {
    const waiting = this.#waiting
    const staleMs = this.#environment.monotonicMs() - TIMEOUT_MS
    while (waiting.length > 0 && (this.#failure !== null || waiting[0]!.queuedMs < staleMs)) {
      const { checks, resolve } = waiting.shift()!
      resolve(this.#unavailable(checks))
    }
    while (waiting.length > 0 && this.#inFlightCount < IN_FLIGHT_MAX) {
      let count = 0
      let bytes = 0
      const end = waiting.findIndex((forward, index) => {
        count += forward.checks.length
        bytes += forward.bytes
        return (
          index > 0 &&
          (count > LINK_ITEMS_MAX || bytes > REQUEST_BYTES || forward.idempotency || waiting[0]!.idempotency)
        )
      })
      void this.#send(waiting.splice(0, end < 0 ? waiting.length : end))
    }
  }

  async #send(forwards: readonly Forward[]): Promise<void> {
    const checks = forwards.flatMap((forward) => forward.checks)
    const { idempotency } = forwards[0]!
    this.#inFlightCount++
    const result = await this.#home.post({
      path: `/v1/limit-domains/${this.#home.name}/checks`,
      // The home rejects a reused key if the body differs, and the request's hash includes the local user.
      body: { checks, request: idempotency && stableHashHex(idempotency.requestHash) },
      idempotencyKey: idempotency?.key,
      schema: isChecksResponse,
      timeoutMs: TIMEOUT_MS,
    })
    this.#inFlightCount--
    const { results, nowMs } =
      'body' in result && result.body.results.length === checks.length
        ? { results: result.body.results.map(toCheckResult), nowMs: result.body.nowMs }
        : 'status' in result && result.status === 422
          ? { results: checks.map(() => REUSED_KEY_ERROR), nowMs: 0 }
          : this.#unavailable(checks)
    let start = 0
    for (const {
      checks: { length },
      resolve,
    } of forwards) {
      resolve({ results: results.slice(start, start + length), nowMs })
      start += length
    }
    this.#sendWaiting()
  }

  /** Returns the results that the limits' `on_error` settings prescribe. Only the link's status has the cause. */
  #unavailable(checks: readonly LimitCheck[]): CheckBatchResult {
    const error = `the home cluster of domain ${this.#home.name} is unavailable (see millrace link describe ${this.#home.link})`
    const isAllowed = ({ action, target }: LimitCheck) =>
      action.kind === 'check' && !this.cached.deniesOnError(target)
    return { results: checks.map((check) => ({ allowed: isAllowed(check), error })), nowMs: 0 }
  }

  /** Sends a sync in as many requests as its size needs. A retry is split in the same way, so it counts once. */
  async #sync(request: UsageSyncRequest): Promise<UsageSyncResponse | Rejected> {
    const replies = await Promise.all(
      splitReports(request.keys).map((keys, index) =>
        syncWith(this.#home, { ...request, sessionId: `${request.sessionId}-${index}`, keys }),
      ),
    )
    this.#failure = replies.find((reply) => typeof reply === 'string') ?? null
    this.#home.report(this.#failure)
    if (this.#failure !== null) return { rejected: 'unavailable' }
    const responses = replies as UsageSyncResponse[]
    return { ...responses[0]!, keyResults: responses.flatMap(({ keyResults }) => keyResults) }
  }
}

/** Divides usage reports into the fewest consecutive parts that the home accepts. There is always one. */
export function splitReports(reports: readonly KeyUsageReport[]): KeyUsageReport[][] {
  const parts: KeyUsageReport[][] = [[]]
  let bytes = 0
  let grantCount = 0
  let keysLength = 0
  for (const report of reports) {
    const reportBytes = bytesOf(report)
    bytes += reportBytes
    grantCount += grantCountOf(report)
    keysLength += report.key.length
    const isTooLarge =
      bytes > SYNC_REPORT_BYTES || grantCount > SYNC_GRANTS_MAX || keysLength > SYNC_KEYS_LENGTH_MAX
    if (isTooLarge || parts.at(-1)!.length === SYNC_REPORTS_MAX) {
      parts.push([])
      bytes = reportBytes
      grantCount = grantCountOf(report)
      keysLength = report.key.length
    }
    parts.at(-1)!.push(report)
  }
  return parts
}

const REUSED_KEY_ERROR = {
  error: 'the Idempotency-Key was already used for a different request',
  isInvalid: true,
} as const

/** Resolves to why a domain's home cluster cannot be used, or to null. */
export async function probeHome(home: LinkedResource): Promise<string | null> {
  const reply = await syncWith(home, { sessionId: '', sequence: 0, version: null, keys: [] })
  return typeof reply === 'string' ? reply : null
}

async function syncWith(home: LinkedResource, body: UsageSyncRequest): Promise<UsageSyncResponse | string> {
  if (!isLimitName(home.name)) return `the domain must ${LIMIT_NAME_REQUIREMENT}`
  if (home.name === THROTTLE_DOMAIN) return `domain ${home.name} stores CL.THROTTLE, which is always local`
  const path = `/v1/limit-domains/${home.name}/sync`
  const result = await home.post({ path, body, schema: isSyncResponse, timeoutMs: TIMEOUT_MS })
  if ('failure' in result) return result.failure
  const { nowMs, version, rules, keyResults } = result.body
  const results = body.keys.map(({ key }, index): KeySyncResult | null => {
    const one = keyResults[index] ?? null
    if (one?.mode === 'leased') return { ...one, status: toStatus(one.status) }
    return one && { ...one, rows: one.rows.filter((row) => row.key === key) }
  })
  return { nowMs, version, rules, isByKey: false, keyResults: results }
}

type WireResult = Infer<typeof isChecksResponse>['results'][number]
type WireStatus = Pick<
  Extract<WireResult, { leases: unknown }>,
  'allowed' | 'remaining' | 'resetMs' | 'retryAfterMs'
>

function toStatus({ allowed, remaining, resetMs, retryAfterMs }: WireStatus) {
  const never = Number.POSITIVE_INFINITY
  return {
    allowed,
    remaining: remaining ?? never,
    resetMs: resetMs ?? never,
    retryAfterMs: retryAfterMs ?? never,
  }
}

function toCheckResult(result: WireResult): CheckResult {
  if (result.error === undefined) {
    const { rule, rejectedBy, leases } = result
    return { ...toStatus(result), rule, rejectedBy, leases } as CheckResult
  }
  const { error, allowed, isInvalid } = result
  return {
    error: error.replace(/\p{Cc}/gu, ' '),
    ...(allowed !== undefined && { allowed }),
    ...(isInvalid && { isInvalid }),
  }
}

function bytesOf(value: object): number {
  return Buffer.byteLength(JSON.stringify(value))
}
