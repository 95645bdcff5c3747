import { boundedString, type Infer, integerInRange, nullOr, objectOf } from '../../base/peer-schemas.ts'
import { PeriodicTask, withTimeout } from '../../base/timing.ts'
import { describeSnapshotRejection } from '../../model/broker/cluster-snapshot.ts'
import {
  describeUnconfirmed,
  type SwitchRequest,
  type SwitchState,
  type WriteFence,
  type WriteFenceOutcome,
  type WriteFenceRequest,
} from '../../model/broker/write-fence.ts'
import { nodeOfReplica } from '../../raft/model/replica-id.ts'
import { InvalidEntryError } from '../metadata/cluster-entry.ts'
import { EntryWriteError, removeEntry, updateEntry } from '../metadata/cluster-entry-writes.ts'
import { WRITE_FENCE, WRITE_FENCE_ENTRY, writeFenceOf } from '../metadata/write-fence.ts'
import { waitForCommit } from '../partition/wait-for-commit.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'
import type { ClusterContext } from './cluster-context.ts'
import type { ClusterSnapshotCoordinator } from './cluster-snapshot-coordinator.ts'

const CONFIRM_REQUEST = 'confirm-write-fence'
const CONFIRM_MS_MAX = 10_000
/** How long a broker waits for each of these: the metadata, its uncommitted records and its reloading services. */
const STEP_MS_MAX = 2_000
const REJOIN_INTERVAL_MS = 250
const LISTED_MAX = 20
const UNAVAILABLE = { rejected: 'unavailable' } as const

/** Asks whether a broker follows the fence with this ID, or no fence, once it has applied the metadata log. */
const isConfirmRequest = objectOf({ endOffset: integerInRange(0), id: nullOr(boundedString(50)) })
type ConfirmRequest = Infer<typeof isConfirmRequest>

interface Dependencies extends Omit<ClusterContext, 'peers' | 'options'> {
  readonly member: { readonly peers: PeerNetwork } | null
  readonly services: { reload(): Promise<unknown> }
  readonly takeSnapshot: () => ReturnType<ClusterSnapshotCoordinator['take']>
  readonly keyring: { readonly keyIds: readonly string[] }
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
    const { metadata, member, logger, environment } = dependencies
    this.#isFenced = this.fence !== null
    member?.peers.serve(CONFIRM_REQUEST, isConfirmRequest, (request) => this.#confirm(request))
    const rejoin = new PeriodicTask(environment, REJOIN_INTERVAL_MS, () => this.#endExclusion())
    const watchExclusion = () =>
      this.fence?.excludedBrokers.includes(metadata.image.nodeId) ? rejoin.start() : rejoin.stop()
    watchExclusion()
    metadata.onClose(() => rejoin.close())
    metadata.subscribe(({ kind }) => {
      if (kind !== 'cluster-configs-changed') return
      watchExclusion()
      if (this.#isFenced === (this.fence !== null)) return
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

  /** Fences the cluster, and waits until all brokers that are not down have confirmed that. */
  async set(request: WriteFenceRequest): Promise<WriteFenceOutcome> {
    const { reason, isReplaced = false } = request
    const { environment } = this.#dependencies
    if (!(await this.catchUp())) return UNAVAILABLE
    const unconfirmed = { id: environment.randomBytes(12).toString('hex'), reason, isConfirmed: false }
    const sinceMs = Math.floor(environment.wallMs())
    const withMode = (fence: WriteFence | null): WriteFence => {
      const wasDraining = fence?.drainsOutput ?? false
      const { allowsLinks = fence?.allowsLinks ?? false, drainsOutput = wasDraining } = request
      // The new ID keeps a backup from before the links or services have written from counting as final.
      const changes = { ...unconfirmed, allowsLinks, drainsOutput }
      if (fence === null) return { ...changes, sinceMs, isReplaced, excludedBrokers: [] }
      if (allowsLinks !== fence.allowsLinks) return { ...fence, ...changes }
      if (drainsOutput === wasDraining || fence.isReplaced) return fence
      // The operator's reason wins, because a cancelled switch removes a fence that has the switch's reason.
      return { ...fence, ...changes, reason: drainsOutput ? reason : fence.reason }
    }
    // A promotion that has happened overrides the mark of an unfinished switch, which can then not be undone.
    const isSet = await this.#update((fence) =>
      isReplaced ? markReplaced(withMode(fence), reason) : withMode(fence),
    )
    const id = this.fence?.id
    if (!isSet || id === undefined) return UNAVAILABLE
    const outcome = await this.#collectConfirmations(id)
    // A broker that has failed just before the request counts as down by now.
    const silent = 'rejected' in outcome || outcome.offlinePartitions ? [] : outcome.unconfirmedBrokers
    const areAllDown = silent.length > 0 && silent.every((broker) => this.#downBrokers.includes(broker))
    return areAllDown ? this.#collectConfirmations(id) : outcome
  }

  /** The brokers that this one cannot reach. Safety does not depend on whether they are really down. */
  get #downBrokers(): number[] {
    const { metadata, member } = this.#dependencies
    const { brokers, nodeId } = metadata.image
    return [...brokers.keys()].filter((id) => id !== nodeId && member?.peers.isConnected(id) !== true)
  }

  async #collectConfirmations(id: string): Promise<WriteFenceOutcome> {
    if (this.fence?.id === id && this.fence.isConfirmed) return { unconfirmedBrokers: [] }
    const down = this.#downBrokers
    const areExcluded = await this.#update((fence) =>
      fence?.id === id && down.some((broker) => !fence.excludedBrokers.includes(broker))
        ? { ...fence, excludedBrokers: [...new Set([...fence.excludedBrokers, ...down])] }
        : fence,
    )
    if (!areExcluded) return UNAVAILABLE
    const unconfirmedBrokers = await this.#findUnconfirmed(id, down)
    if (unconfirmedBrokers.length > 0) return { unconfirmedBrokers }
    const offlinePartitions = down.length === 0 ? null : await this.#findDependentOn(down)
    if (offlinePartitions !== null) return { unconfirmedBrokers: down, offlinePartitions }
    await this.#update((fence) =>
      fence?.id === id && !fence.isConfirmed ? { ...fence, isConfirmed: true } : fence,
    )
    return this.fence?.id === id && this.fence.isConfirmed ? { unconfirmedBrokers } : UNAVAILABLE
  }

  /**
   * Returns null if none of these brokers leads a partition or can be elected, once the others ignore them. A
   * snapshot proves the first, because a quorum confirms each of its leaders. Otherwise lists some partitions.
   */
  async #findDependentOn(down: readonly number[]): Promise<readonly string[] | null> {
    const snapshot = await this.#dependencies.takeSnapshot()
    if ('rejected' in snapshot) return snapshot.partitions
    const { topics } = this.#dependencies.metadata.image
    const dependent = snapshot.partitions.filter(({ topic, partition, leader }) => {
      const voters = topics.get(topic)?.partitions[partition]?.voters ?? []
      const downCount = voters.filter((voter) => down.includes(nodeOfReplica(voter))).length
      return down.includes(leader) || 2 * downCount > voters.length
    })
    if (dependent.length === 0) return null
    return dependent.slice(0, LISTED_MAX).map(({ topic, partition }) => `${topic}:${partition}`)
  }

  /** This broker has applied the fence, so its replicas may take part in elections again. */
  #endExclusion(): Promise<boolean> {
    const { nodeId } = this.#dependencies.metadata.image
    return this.#update((fence) =>
      fence?.excludedBrokers.includes(nodeId)
        ? { ...fence, excludedBrokers: fence.excludedBrokers.filter((broker) => broker !== nodeId) }
        : fence,
    )
  }

  /** Runs a step of `millrace backup promote`. Resolves to null if its outcome is unknown. It can be repeated. */
  async runSwitchStep(request: SwitchRequest): Promise<SwitchState | null> {
    const { step, reason, fenceId = '', isForced = false } = request
    const { clusterId } = this
    if (!(await this.catchUp())) return null
    let obstacle: string | null = null
    if (request.clusterId !== clusterId) obstacle = 'this is another cluster'
    else if (step === 'check') {
      const snapshot = await this.#dependencies.takeSnapshot()
      if ('rejected' in snapshot) obstacle = describeSnapshotRejection(snapshot)
    } else if (step === 'fence') {
      const outcome = await this.set({ reason, drainsOutput: false })
      if ('rejected' in outcome) return null
      obstacle = describeUnconfirmed(outcome)
    } else if (step === 'commit') {
      const commit = (fence: WriteFence | null) =>
        fence?.id === fenceId && !fence.isReplaced ? markReplaced(fence, reason) : fence
      if (!(await this.#update(commit))) return null
    } else {
      if (!(await this.#update((fence) => fence && undoSwitch(fence, reason, isForced)))) return null
      if (this.fence === null) await this.#findUnconfirmed(null, this.#downBrokers)
    }
    const secretsKeyIds = this.#dependencies.keyring.keyIds
    return { clusterId, fence: this.fence, downBrokers: this.#downBrokers, obstacle, secretsKeyIds }
  }

  /**
   * Unfences the cluster. A broker that does not confirm this accepts writes when it has caught up. With
   * `keepsReplaced`, it fails if a standby has replaced the cluster, even during this call.
   */
  async remove({ keepsReplaced = false } = {}): Promise<WriteFenceOutcome> {
    const { metadata } = this.#dependencies
    const isRemoved =
      keepsReplaced && !WRITE_FENCE.isInvalid(metadata.image, WRITE_FENCE_ENTRY)
        ? (await this.#update((fence) => (fence?.isReplaced ? fence : null))) && this.fence === null
        : await isStored(removeEntry(metadata, WRITE_FENCE_ENTRY))
    return isRemoved
      ? { unconfirmedBrokers: await this.#findUnconfirmed(null, this.#downBrokers) }
      : UNAVAILABLE
  }

  #update(change: (fence: WriteFence | null) => WriteFence | null): Promise<boolean> {
    return isStored(updateEntry(WRITE_FENCE, this.#dependencies.metadata, WRITE_FENCE_ENTRY, change))
  }

  /** Returns the registered brokers that do not confirm, except for the `skipped` ones. */
  async #findUnconfirmed(id: string | null, skipped: readonly number[]): Promise<number[]> {
    const { metadata, member } = this.#dependencies
    const request = { endOffset: metadata.appliedEndOffset, id }
    const brokers = [...metadata.image.brokers.keys()].filter((broker) => !skipped.includes(broker))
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

function markReplaced(fence: WriteFence, replacedBy: string): WriteFence {
  return fence.replacedBy === replacedBy ? fence : { ...fence, isReplaced: true, replacedBy }
}

/** Removes what the switch with this reason has set, unless the promotion of another standby relies on it. */
function undoSwitch(fence: WriteFence, reason: string, isForced: boolean): WriteFence | null {
  if (fence.isReplaced && !(isForced && fence.replacedBy === reason)) return fence
  if (fence.reason === reason) return null
  return fence.isReplaced ? { ...fence, isReplaced: false, replacedBy: undefined } : fence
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
