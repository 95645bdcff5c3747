import { getOrCreate } from '../../../../base/collections.ts'

/** The time that a worker gets to report a timeout itself, with the handler's stack and last log lines. */
const TIMEOUT_GRACE_MS = 2_000

/** A worker's lease on a job. */
export interface Lease {
  readonly token: number
  /** The user that took the lease. */
  readonly user?: string | null | undefined
  /** The name that the worker gave itself. */
  readonly owner: string
  readonly leaseMs: number
  /** Set for an isolated job. Its worker gets no other job meanwhile. */
  readonly isExclusive?: boolean
  /** Set until the worker reports the start of the job. Meanwhile, the attempt cannot time out. */
  readonly isPrefetched?: boolean
  /** When the attempt started, in Unix milliseconds. */
  readonly startedMs?: number | undefined
  /** Identifies the request that took the lease, including its retries. */
  readonly request?: string | undefined
}

/** Returns whether a report comes from the holder of a lease. The token is no proof, because it is sequential. */
export function isHeldBy(lease: Lease, user: string | null, token: number): boolean {
  return lease.token === token && lease.user === user
}

/** Returns the lease of a prefetched job that starts. It gets a grant of its own, from which its timeout counts. */
export function startedLease({ isPrefetched: _, ...lease }: Lease, id: string, startedMs: number): Lease {
  return { ...lease, startedMs, request: `start ${id}` }
}

/** When an attempt ends unless its lease is renewed. Only the leader has it. */
export interface Deadline {
  /** A monotonic time. */
  atMs: number
  /** Whether the attempt then times out. Otherwise its lease expires. */
  readonly isTimeout: boolean
}

/** The live leases that one request took. */
interface Grant {
  /** The numbers of the leased jobs. */
  readonly jobs: Set<number>
  /** The ID by which the request can be withdrawn, until the worker may have received the leases. */
  takeId: string | null
  /** The monotonic time from which this leader counts the timeouts of the attempts. */
  startMs?: number
}

/** Issues the fencing tokens of all jobs, and indexes their live leases by request. */
export class LeaseIndex {
  readonly #grants = new Map<string, Grant>()
  readonly #withdrawable = new Map<string, Grant>()
  #lastToken: number

  constructor(tokenFloor: number) {
    this.#lastToken = tokenFloor
  }

  /** The highest token so far. Each new token needs an event of its own, so that `tokenFloor` covers it. */
  get lastToken(): number {
    return this.#lastToken
  }

  observeToken(token: number): void {
    this.#lastToken = Math.max(this.#lastToken, token)
  }

  add(jobNumber: number, { request }: Lease): void {
    if (request === undefined) return
    getOrCreate(this.#grants, request, () => ({ jobs: new Set<number>(), takeId: null })).jobs.add(jobNumber)
  }

  remove(jobNumber: number, { request = '' }: Lease): void {
    const grant = this.#grants.get(request)
    if (grant === undefined) return
    grant.jobs.delete(jobNumber)
    if (grant.jobs.size > 0) return
    this.confirm(request)
    this.#grants.delete(request)
  }

  /**
   * Returns when an attempt's lease expires or the attempt times out, whichever comes first. A
   * new leader restarts both durations, so no clock step can shorten them.
   */
  deadlineOf(lease: Lease, timeoutMs: number | undefined, monotonicMs: number): Deadline {
    const { leaseMs, request = '' } = lease
    const grant = this.#grants.get(request) ?? { startMs: monotonicMs }
    grant.startMs ??= monotonicMs
    const limitMs = lease.isPrefetched || timeoutMs === undefined ? Number.POSITIVE_INFINITY : timeoutMs
    const leftMs = grant.startMs + limitMs + TIMEOUT_GRACE_MS - monotonicMs
    return { atMs: monotonicMs + Math.min(leaseMs, leftMs), isTimeout: leftMs <= leaseMs }
  }

  /** Returns whether a request still holds leases. */
  has(request: string): boolean {
    return this.#grants.has(request)
  }

  /** Returns the numbers of the jobs that a request still holds. */
  jobsOf(request: string): number[] {
    return [...(this.#grants.get(request)?.jobs ?? [])]
  }

  /** Starts the timeouts of the leases that the attempt `takeId` has just taken, and lets it withdraw them. */
  onGranted(request: string, takeId: string, monotonicMs: number): void {
    this.confirm(request)
    const grant = this.#grants.get(request)!
    grant.takeId = takeId
    grant.startMs ??= monotonicMs
    this.#withdrawable.set(takeId, grant)
  }

  /**
   * Prevents the withdrawal of a request's leases, because the worker may be using them. If `takeId` repeats the
   * attempt that took them, it can still withdraw them.
   */
  confirm(request = '', takeId?: string): void {
    const grant = this.#grants.get(request)
    if (grant?.takeId == null || grant.takeId === takeId) return
    this.#withdrawable.delete(grant.takeId)
    grant.takeId = null
  }

  /** Returns the numbers of the jobs to release if the attempt `takeId` is withdrawn. */
  withdrawableBy(takeId: string): number[] {
    return [...(this.#withdrawable.get(takeId)?.jobs ?? [])]
  }
}
