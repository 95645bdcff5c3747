/**
 * Keeps a broker that lost its disk from creating a second cluster (ADR 42). An empty data directory holds no
 * trace of the old cluster, so the other brokers send an address claim to the peer address of every
 * disconnected member.
 */

import type { Environment } from '../../../base/environment.ts'
import type { Logger } from '../../../base/logger.ts'
import { boundedString, type Infer, objectOf } from '../../../base/peer-schemas.ts'
import { PeriodicTask, withTimeout } from '../../../base/timing.ts'
import {
  type FileSystem,
  readFileIfExists,
  replaceFileAtomically,
} from '../../../storage/files/file-system.ts'
import type { PeerAddress } from '../../metadata/broker-image.ts'
import { formatHostAndPort } from '../../options/host-and-port.ts'
import type { PeerContext } from '../../peers/hello.ts'
import { requestAsNonMember } from '../../peers/non-member-connection.ts'
import type { PeerNetwork } from '../../peers/peer-network.ts'
import { ADDRESS_FIELDS, isNodeId } from '../metadata-command-schema.ts'

const REQUEST = 'address-claim'
const SEND_INTERVAL_MS = 200
const SEND_TIMEOUT_MS = 600
/**
 * How long a broker waits, before creating a cluster, for an existing cluster to claim its address. Longer
 * than one failed claim attempt plus the interval between attempts.
 */
const LISTEN_MS = 1000
/**
 * The maximum age of a new cluster whose broker stops when another cluster claims its address on an
 * unauthenticated inter-broker port.
 */
const UNAUTHENTICATED_STOP_MS = 60_000
/**
 * An address conflict counts as resolved when no other cluster has claimed this broker's address for this
 * long.
 */
const CONFLICT_EXPIRY_MS = 10_000
const LOG_INTERVAL_MS = 60_000
const MARKER_NAME = 'address-conflict'

/** States that the receiver's peer address is registered to broker `nodeId` of cluster `clusterId`. */
type AddressClaim = Infer<typeof isClaim>

/**
 * Validates a message that claims the receiver's address for a broker of the sender's cluster. `host` and
 * `port` are the sender's inter-broker address.
 */
const isClaim = objectOf({ clusterId: boundedString(100), nodeId: isNodeId, ...ADDRESS_FIELDS })

/**
 * The broker must not serve a new cluster, because it is in the place of a member of an existing one.
 */
export class AddressConflictError extends Error {
  override readonly name = 'AddressConflictError'
}

/** Returns an operator message that describes a peer address conflict and both ways to resolve it. */
export function describeAddressConflict(claim: AddressClaim): string {
  const { clusterId, nodeId } = claim
  return (
    `this broker's peer address belongs to broker ${nodeId} of cluster ${clusterId}: check --data and that the disk is mounted. ` +
    `To replace that broker, start with an empty data directory, --set node.id=${nodeId} and --join ${formatHostAndPort(claim)}, and keep any data that this one has. ` +
    `To run a separate cluster, choose another --peer address, or unregister broker ${nodeId} from that cluster`
  )
}

/**
 * Listens briefly for address claims from an existing cluster before this broker creates a new one.
 * @throws AddressConflictError if a claim arrives
 */
export async function rejectIfClaimed(peers: PeerNetwork, environment: Environment): Promise<void> {
  const received = new Promise<AddressClaim>((resolve) => {
    peers.serveNonMembers(REQUEST, isClaim, async (claim) => resolve(claim))
  })
  const claim = await withTimeout(environment, LISTEN_MS, received, null)
  if (claim !== null)
    throw new AddressConflictError(`cannot create a new cluster: ${describeAddressConflict(claim)}`)
}

/**
 * Checks for the address conflict marker file, which keeps a supervisor from restarting a broker that an
 * address claim stopped.
 * @throws AddressConflictError if the file exists
 */
export async function rejectIfMarked(fileSystem: FileSystem, dataDirectory: string): Promise<void> {
  if ((await fileSystem.stat(`${dataDirectory}/${MARKER_NAME}`)) === null) return
  const reason = await readFileIfExists(fileSystem, `${dataDirectory}/${MARKER_NAME}`)
  throw stoppedError(String(reason).trim(), dataDirectory)
}

function stoppedError(reason: string, dataDirectory: string): AddressConflictError {
  return new AddressConflictError(
    `the data directory holds a second cluster: ${reason}. To start with this data anyway, delete ${dataDirectory}/${MARKER_NAME}`,
  )
}

/**
 * Periodically notifies the address of each disconnected broker that it belongs to this cluster, so that a
 * broker that lost its disk creates no second cluster. This is independent of which side opens the regular
 * connection.
 */
export function startAddressClaims(
  context: PeerContext,
  ownAddress: PeerAddress,
  disconnected: () => readonly (PeerAddress & { readonly id: number })[],
): PeriodicTask {
  const { environment, identity } = context
  // The handshake rejects a different cluster ID before authentication, so the ID travels in the body
  // instead.
  const anonymous = { ...context, identity: { ...identity, clusterId: null, nodeId: null } }
  const inFlight = new Set<number>()
  return new PeriodicTask(environment, SEND_INTERVAL_MS, () => {
    for (const { id, host, port } of disconnected()) {
      if (inFlight.has(id)) continue
      inFlight.add(id)
      const body: AddressClaim = { clusterId: identity.clusterId!, nodeId: id, ...ownAddress }
      // Failure is the normal case: the broker is down.
      void requestAsNonMember(anonymous, { host, port, name: REQUEST, body, timeoutMs: SEND_TIMEOUT_MS })
        .catch(() => {})
        .then(() => inFlight.delete(id))
    }
  }).start()
}

interface ReceiverOptions {
  readonly peers: PeerNetwork
  readonly clusterId: string
  /** Whether this process created the cluster, and no other broker has joined it. */
  readonly isNewAndAlone: () => boolean
  /** Whether the peer port requires a secret or a certificate. */
  readonly isAuthenticated: boolean
  readonly fileSystem: FileSystem
  readonly dataDirectory: string
  readonly environment: Environment
  readonly logger: Logger
}

/**
 * Handles address claims that reach a running broker. A claim stops only a single broker that has just
 * created its cluster. Any other broker reports the conflict and keeps serving, so that an untrusted peer
 * cannot stop it.
 */
export class AddressClaimReceiver {
  /** Resolves when the broker must stop because its address belongs to a member of another cluster. */
  readonly stopped: Promise<AddressConflictError>
  readonly #options: ReceiverOptions
  readonly #startedMs: number
  #stop: ((error: AddressConflictError) => void) | null = null
  #last: { readonly claim: AddressClaim; readonly receivedMs: number } | null = null
  #loggedMs = Number.NEGATIVE_INFINITY

  constructor(options: ReceiverOptions) {
    this.#options = options
    this.#startedMs = options.environment.monotonicMs()
    this.stopped = new Promise((resolve) => {
      this.#stop = resolve
    })
    options.peers.serveNonMembers(REQUEST, isClaim, (claim) => this.#receive(claim))
  }

  /** Another cluster's unresolved claim that this broker's address belongs to one of its members, or null. */
  get conflict(): AddressClaim | null {
    const nowMs = this.#options.environment.monotonicMs()
    return this.#last !== null && nowMs - this.#last.receivedMs < CONFLICT_EXPIRY_MS ? this.#last.claim : null
  }

  async #receive(claim: AddressClaim): Promise<void> {
    const { clusterId, isNewAndAlone, isAuthenticated, environment, logger } = this.#options
    // A broker that lost only its metadata log creates a cluster with the old ID.
    if (claim.clusterId === clusterId && !isNewAndAlone()) return
    const nowMs = environment.monotonicMs()
    this.#last = { claim, receivedMs: nowMs }
    if (nowMs - this.#loggedMs >= LOG_INTERVAL_MS) {
      this.#loggedMs = nowMs
      logger.error("another cluster claimed this broker's peer address", {
        reason: describeAddressConflict(claim),
      })
    }
    const isTrusted = isAuthenticated || nowMs - this.#startedMs < UNAUTHENTICATED_STOP_MS
    if (isTrusted && isNewAndAlone()) await this.#markAndStop(describeAddressConflict(claim))
  }

  async #markAndStop(reason: string): Promise<void> {
    const { fileSystem, dataDirectory } = this.#options
    const stop = this.#stop
    if (stop === null) return
    this.#stop = null
    try {
      await replaceFileAtomically(fileSystem, dataDirectory, MARKER_NAME, Buffer.from(`${reason}\n`))
    } finally {
      stop(stoppedError(reason, dataDirectory))
    }
  }
}
