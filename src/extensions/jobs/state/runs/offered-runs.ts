import { getOrCreate } from '../../../../base/collections.ts'
import { SortedStringSet } from '../../../../base/sorted-string-set.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { RunOffer } from '../../run-messages.ts'
import type { Lease, LeaseIndex } from '../leases/lease-index.ts'

/** An attempt at a schedule run that waits for a worker, or that a worker has leased. */
interface OfferedRun {
  readonly offer: RunOffer
  readonly lease?: Lease
  /** Whether the worker has been signalled to stop. */
  readonly isStopping?: boolean
}

/** The log events that change offered runs. */
export type RunEvent =
  | { readonly kind: 'run-offered'; readonly run: OfferedRun }
  | { readonly kind: 'run-leased'; readonly id: string; readonly lease: Lease; readonly isStopping: boolean }
  | { readonly kind: 'run-returned'; readonly id: string }

/** The length of a sort key before the run ID: one digit for the priority and 15 for the fire time. */
const SORT_PREFIX_LENGTH = 16
const NO_LEASES: ReadonlyMap<string, Lease> = new Map()

/** The in-memory store of the schedule runs that the queues of one partition hold, by run ID. */
export class OfferedRuns {
  readonly #runs = new StateMap<string, OfferedRun>()
  /** The sort keys of the runs without a lease, by queue. */
  readonly #available = new Map<string, SortedStringSet>()
  /** The leases, by queue and run ID. */
  readonly #leases = new Map<string, Map<string, Lease>>()
  readonly #index: LeaseIndex

  constructor(index: LeaseIndex) {
    this.#index = index
  }

  get(id: string): OfferedRun | undefined {
    return this.#runs.get(id)
  }

  leasesOf(queue: string): ReadonlyMap<string, Lease> {
    return this.#leases.get(queue) ?? NO_LEASES
  }

  hasAvailable(queue: string): boolean {
    return this.#available.has(queue)
  }

  /** Yields the offers that a queue's workers can lease, highest priority first and then oldest first. */
  *availableIn(queue: string): Generator<RunOffer, void, undefined> {
    for (const key of this.#available.get(queue)?.from('') ?? [])
      yield this.get(key.slice(SORT_PREFIX_LENGTH))!.offer
  }

  *leased(): Generator<readonly [RunOffer, Lease], void, undefined> {
    for (const leases of this.#leases.values())
      for (const [id, lease] of leases) yield [this.get(id)!.offer, lease]
  }

  apply(event: RunEvent): void {
    if (event.kind === 'run-offered') this.#replace(event.run.offer.runId, event.run)
    else if (event.kind === 'run-returned') this.#replace(event.id, undefined)
    else {
      const { id, lease, isStopping } = event
      const offer = this.get(id)?.offer
      this.#index.observeToken(lease.token)
      this.#replace(id, offer && { offer, lease, isStopping })
    }
  }

  #replace(id: string, run: OfferedRun | undefined): void {
    const before = this.get(id)
    if (run === undefined) this.#runs.delete(id)
    else this.#runs.set(id, run)
    // A renewal keeps its entries, and with them the start of its timeout.
    if (run?.lease !== undefined && run.lease.token === before?.lease?.token) return
    if (before !== undefined) this.#removeFromIndexes(before)
    if (run !== undefined) this.#addToIndexes(run)
  }

  #addToIndexes({ offer, lease }: OfferedRun): void {
    if (lease === undefined)
      getOrCreate(this.#available, offer.queue, () => new SortedStringSet()).add(sortKeyOf(offer))
    else {
      getOrCreate(this.#leases, offer.queue, () => new Map()).set(offer.runId, lease)
      this.#index.add(offer.runId, lease)
    }
  }

  #removeFromIndexes({ offer, lease }: OfferedRun): void {
    const { queue, runId } = offer
    if (lease === undefined) {
      const keys = this.#available.get(queue)!
      keys.delete(sortKeyOf(offer))
      if (keys.isEmpty) this.#available.delete(queue)
    } else {
      const leases = this.#leases.get(queue)!
      if (leases.delete(runId) && leases.size === 0) this.#leases.delete(queue)
      this.#index.remove(runId, lease)
    }
  }

  *checkpoint(): Generator<RunEvent, void, undefined> {
    for (const [, run] of this.#runs.checkpointEntries()) yield { kind: 'run-offered', run }
  }
}

function sortKeyOf({ runId, firedMs, priority }: RunOffer): string {
  return `${9 - priority}${String(firedMs).padStart(SORT_PREFIX_LENGTH - 1, '0')}${runId}`
}
