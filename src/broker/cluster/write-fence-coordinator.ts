import { boundedString, type Infer, integerInRange, nullOr, objectOf } from '../../base/peer-schemas.ts'
import { withTimeout } from '../../base/timing.ts'
import type { WriteFence, WriteFenceOutcome } from '../../model/broker/write-fence.ts'
import { InvalidEntryError } from '../metadata/cluster-entry.ts'
import { EntryWriteError, removeEntry, updateEntry } from '../metadata/cluster-entry-writes.ts'
import { WRITE_FENCE, WRITE_FENCE_ENTRY, writeFenceOf } from '../metadata/write-fence.ts'
import { waitForCommit } from '../partition/wait-for-commit.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import type { ClusterContext } from './cluster-context.ts'

const CONFIRM_REQUEST = 'confirm-write-fence'
const CONFIRM_MS_MAX = 10_000
/** How long a broker waits for each of these: the metadata, its uncommitted records and its reloading services. */
const STEP_MS_MAX = 2_000
const UNAVAILABLE = { rejected: 'unavailable' } as const

/** Asks whether a broker follows the fence with this ID, or no fence, once it has applied the metadata log. */
const isConfirmRequest = objectOf({ endOffset: integerInRange(0), id: nullOr(boundedString(50)) })
type ConfirmRequest = Infer<typeof isConfirmRequest>

interface Dependencies extends Omit<ClusterContext, 'peers' | 'options'> {
  readonly member: { readonly peers: PeerNetwork } | null
  readonly services: { reload(): Promise<unknown> }
}

/**
 * Sets and removes the cluster's write fence, and stops or restarts this broker's services when the fence changes
 * (ADR 97). Partitions, state machines and the controller read the fence from the metadata themselves.
 */
export class WriteFenceCoordinator {
  readonly #dependencies: Dependencies
  #isFenced: boolean
  /** Resolves when the services have been unloaded after the latest change. `loaded` follows later. */
  #reload = Promise.resolve({ loaded: Promise.resolve<unknown>(null) })

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
    const { metadata, member, logger } = dependencies
    this.#isFenced = this.fence !== null
    member?.peers.serve(CONFIRM_REQUEST, isConfirmRequest, (request) => this.#confirm(request))
    metadata.subscribe(({ kind }) => {
      if (kind !== 'cluster-configs-changed' || this.#isFenced === (this.fence !== null)) return
      this.#isFenced = !this.#isFenced
      if (this.#isFenced) logger.warn('cluster fenced; rejecting writes', { reason: this.fence!.reason })
      else logger.info('cluster unfenced; accepting writes')
      this.#reload = this.#reloadServices()
    })
  }

  get clusterId(): string {
    return this.#dependencies.metadata.image.clusterId
  }

  /** The fence according to this broker's metadata, or null. */
  get fence(): WriteFence | null {
    return writeFenceOf(this.#dependencies.metadata.image)
  }

  /** Resolves to whether `fence` reflects every change that was made before this call. */
  catchUp(): Promise<boolean> {
    return this.#dependencies.metadata.barrier.pass()
  }

  /** Fences the cluster, and waits until all brokers have confirmed that. An existing fence keeps its reason. */
  async set(reason: string, isReplaced: boolean): Promise<WriteFenceOutcome> {
    const { environment } = this.#dependencies
    if (!(await this.catchUp())) return UNAVAILABLE
    const created: WriteFence = {
      id: environment.randomBytes(12).toString('hex'),
      reason,
      sinceMs: Math.floor(environment.wallMs()),
      isConfirmed: false,
      isReplaced: false,
    }
    if (!(await this.#update((fence) => fence ?? created))) return UNAVAILABLE
    const id = this.fence?.id
    if (id === undefined) return UNAVAILABLE
    if (isReplaced && !(await this.#mark(id, 'isReplaced'))) return UNAVAILABLE
    if (this.fence?.isConfirmed) return { unconfirmedBrokers: [] }
    const unconfirmedBrokers = await this.#findUnconfirmed(id)
    if (unconfirmedBrokers.length > 0) return { unconfirmedBrokers }
    await this.#mark(id, 'isConfirmed')
    return this.fence?.isConfirmed ? { unconfirmedBrokers } : UNAVAILABLE
  }

  /** Unfences the cluster. A broker that does not confirm this accepts writes when it has caught up. */
  async remove(): Promise<WriteFenceOutcome> {
    return (await isStored(removeEntry(this.#dependencies.metadata, WRITE_FENCE_ENTRY)))
      ? { unconfirmedBrokers: await this.#findUnconfirmed(null) }
      : UNAVAILABLE
  }

  /** Sets a flag, unless the fence with this ID has been removed meanwhile. */
  #mark(id: string, flag: 'isConfirmed' | 'isReplaced'): Promise<boolean> {
    return this.#update((fence) => (fence?.id === id && !fence[flag] ? { ...fence, [flag]: true } : fence))
  }

  #update(change: (fence: WriteFence | null) => WriteFence | null): Promise<boolean> {
    return isStored(updateEntry(WRITE_FENCE, this.#dependencies.metadata, WRITE_FENCE_ENTRY, change))
  }

  /**
   * Returns the registered brokers that do not confirm. A broker that seems to be down counts too: behind a
   * network partition, it can still acknowledge writes with acks=1, and to partitions with one replica.
   */
  async #findUnconfirmed(id: string | null): Promise<number[]> {
    const { metadata, member } = this.#dependencies
    const request = { endOffset: metadata.appliedEndOffset, id }
    const brokers = [...metadata.image.brokers.keys()]
    const responses = await Promise.all(
      brokers.map((broker) =>
        broker === metadata.image.nodeId
          ? this.#confirm(request)
          : member && tryRequest(member.peers, broker, CONFIRM_REQUEST, request, CONFIRM_MS_MAX),
      ),
    )
    return brokers.filter((_, index) => responses[index] !== true)
  }

  async #confirm({ endOffset, id }: ConfirmRequest): Promise<boolean> {
    const { metadata, environment } = this.#dependencies
    if (!(await metadata.waitUntilApplied(endOffset, STEP_MS_MAX))) return false
    await withTimeout(environment, STEP_MS_MAX, (await this.#reload).loaded, null)
    return (id === null || (await this.#waitForCommits())) && (this.fence?.id ?? null) === id
  }

  async #reloadServices(): Promise<{ loaded: Promise<unknown> }> {
    // Requests that were accepted before the fence get their replies first.
    if (this.#isFenced) await this.#waitForCommits()
    return { loaded: this.#dependencies.services.reload() }
  }

  /** Resolves to whether all that this broker has appended as a leader is committed, including acks=1 writes. */
  async #waitForCommits(): Promise<boolean> {
    const { registry, environment } = this.#dependencies
    // State machines append their events at the end of the event loop iteration.
    await new Promise<void>((resolve) => environment.defer(resolve))
    const led = [...registry.partitions()].filter(({ replica }) => replica.consensus.isRaftLeader)
    return (await waitForCommit(led, STEP_MS_MAX)).size === 0
  }
}

async function isStored(write: Promise<void>): Promise<boolean> {
  try {
    await write
    return true
  } catch (error) {
    if (error instanceof EntryWriteError || error instanceof InvalidEntryError) return false
    throw error
  }
}
