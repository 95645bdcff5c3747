import type { Environment } from '../../../base/environment.ts'
import { boundedString, type Infer, listOf, objectOf } from '../../../base/peer-schemas.ts'
import { PeriodicTask } from '../../../base/timing.ts'
import { HANDSHAKE_FEATURES, validateHandshakeFeatures } from '../../metadata/features.ts'
import type { MetadataNode } from '../../metadata/metadata-node.ts'
import { ReleaseTooOldError } from '../../metadata/metadata-record-error.ts'
import { BrokerRemovedError, NotAMemberError } from '../../metadata/not-a-member-error.ts'
import { OBSOLETE_REASONS, obsolescenceOf } from '../../metadata/planning/broker-replacement.ts'
import type { PeerIdentity } from '../../peers/hello.ts'
import type { PeerNetwork } from '../../peers/peer-network.ts'
import { PROCESS_FIELDS } from '../metadata-command-schema.ts'
import type { AddressBook } from './address-book.ts'
import type { PeerBroker } from './cluster-join.ts'

const REQUEST = 'membership'
const CHECK_INTERVAL_MS = 5000
const REQUEST_MS_MAX = 2000
/**
 * The number of consecutive rounds in which a majority of peers must report this broker as removed. A peer's
 * metadata may be stale.
 */
const CONFIRMATION_ROUNDS = 2
const REASON_LENGTH_MAX = 1000

/**
 * A peer's view of whether a broker belongs to the cluster. `unknown` means that the peer has not loaded the
 * metadata.
 */
type MembershipStatus = 'member' | keyof typeof REASONS | 'unknown' | Infer<typeof isTooOld>

/** The cluster has finalized feature levels that the broker's release does not support. */
const isTooOld = objectOf({ tooOld: boundedString(REASON_LENGTH_MAX) })

type MembershipRequest = Infer<typeof isRequest>
const isRequest = objectOf({
  ...PROCESS_FIELDS,
  /** The feature ranges that the requesting broker supports, encoded as in `PeerIdentity`. */
  features: listOf(boundedString(100), 100),
})

const REASONS = {
  removed: 'this broker was removed from the cluster',
  ...OBSOLETE_REASONS,
} as const

function isRejection(status: unknown): status is keyof typeof REASONS {
  return typeof status === 'string' && Object.hasOwn(REASONS, status)
}

interface MembershipOptions extends Pick<PeerIdentity, 'directoryId' | 'incarnation' | 'startCount'> {
  readonly nodeId: number
  readonly peers: PeerNetwork
  readonly addresses: AddressBook
  readonly environment: Environment
  /** Whether this broker currently knows a controller. */
  readonly hasController: () => boolean
}

/** Responds to brokers that cannot find a controller and query whether they still belong to the cluster. */
export function serveMembership(peers: PeerNetwork, metadata: Pick<MetadataNode, 'image'>): void {
  peers.serveNonMembers(REQUEST, isRequest, async (request): Promise<MembershipStatus> => {
    const { nodeId, directoryId, features } = request
    const { brokers, levels, nodeId: selfId } = metadata.image
    if (!brokers.has(selfId)) return 'unknown'
    const tooOld = validateHandshakeFeatures(levels, features)
    if (tooOld !== null) return { tooOld }
    const broker = brokers.get(nodeId)
    if (broker === undefined) return 'removed'
    return broker.directoryId === directoryId ? (obsolescenceOf(broker, request) ?? 'member') : 'replaced'
  })
}

/**
 * Detects that this broker was removed from the cluster while it was offline. A removed broker receives no
 * more metadata and would wait for a controller forever, so the monitor queries the peers whenever no
 * controller is known.
 */
export class MembershipMonitor {
  /**
   * Rejects when a majority of peers report that this broker is no longer a member, or any peer reports that
   * its release is too old.
   */
  readonly ended: Promise<never>
  /** Why a peer rejected this broker in the last round, or null if none did or another peer accepted it. */
  rejection: string | null = null
  readonly #options: MembershipOptions
  #fail: (error: Error) => void = () => {}
  #rejectedRounds = 0
  readonly #task: PeriodicTask
  #isQuerying = false

  constructor(options: MembershipOptions) {
    this.#options = options
    this.ended = new Promise((_resolve, reject) => {
      this.#fail = reject
    })
    this.ended.catch(() => {})
    this.#task = new PeriodicTask(options.environment, CHECK_INTERVAL_MS, () => this.#check()).start()
  }

  close(): void {
    this.#task.close()
  }

  /**
   * Queries the known brokers at once whether this broker's release is too old for the cluster. Call it to
   * confirm such a report from an untrusted source.
   */
  checkReleaseCompatibility(): void {
    if (!this.#task.isClosed && !this.#isQuerying) void this.#queryPeers()
  }

  async #check(): Promise<void> {
    const { hasController } = this.#options
    const statuses = await this.#queryPeers()
    const rejections = statuses.includes('member') ? [] : statuses.filter(isRejection)
    this.rejection = rejections.length > 0 ? REASONS[rejections[0]!] : null
    const isRemoved = rejections.length * 2 > statuses.length && !hasController()
    this.#rejectedRounds = isRemoved ? this.#rejectedRounds + 1 : 0
    if (this.#rejectedRounds < CONFIRMATION_ROUNDS || this.#task.isClosed) return
    this.close()
    const Failure = rejections[0] === 'removed' ? BrokerRemovedError : NotAMemberError
    this.#fail(new Failure(this.rejection!))
  }

  /**
   * Returns this broker's membership status according to each known peer, or an empty list while a controller
   * is known. Rejects `ended` if a peer reports that this release is too old.
   */
  async #queryPeers(): Promise<readonly MembershipStatus[]> {
    const { addresses, nodeId, hasController } = this.#options
    if (hasController()) return []
    this.#isQuerying = true
    const others = addresses.members.filter(({ id }) => id !== nodeId)
    const statuses = await Promise.all(others.map((peer) => this.#queryPeer(peer)))
    this.#isQuerying = false
    const tooOld = statuses.find((status) => isTooOld(status))
    if (tooOld !== undefined && !this.#task.isClosed) {
      this.close()
      this.#fail(new ReleaseTooOldError(tooOld.tooOld))
    }
    return statuses
  }

  async #queryPeer({ host, port }: PeerBroker): Promise<MembershipStatus> {
    const { peers, nodeId, directoryId, incarnation, startCount } = this.#options
    const body: MembershipRequest = {
      nodeId,
      directoryId,
      incarnation,
      startCount,
      features: HANDSHAKE_FEATURES,
    }
    const request = { host, port, name: REQUEST, body, timeoutMs: REQUEST_MS_MAX }
    const response = await peers.requestAsNonMember(request).catch(() => 'unknown')
    if (isTooOld(response)) return response
    return response === 'member' || isRejection(response) ? response : 'unknown'
  }
}
