import type { Environment } from '../../base/environment.ts'
import { tryOrNull } from '../../base/errors.ts'
import type { Network } from '../../base/network.ts'
import {
  boundedString,
  integerInRange,
  isIntegerAtLeast,
  isUuid,
  listOf,
  nullOr,
  objectOf,
  oneOf,
  optional,
} from '../../base/peer-schemas.ts'
import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { packr } from './frame.ts'
import { PeerRejectedError } from './peer-rejected-error.ts'

/** Identifies the inter-broker protocol in the first frame of a connection. */
const MAGIC = 'millrace-peer'
/** The range of inter-broker protocol versions that this release supports. */
const VERSION_MIN = 5
const VERSION_MAX = 6
/**
 * The feature of a broker whose data directory was migrated. It offers only the version that no release of format 12
 * has, because each would replicate records that the other misreads. The messages of versions 5 and 6 are the same.
 */
export const MIGRATED_FEATURE = 'migrated'
const MIGRATED_VERSION_MIN = 6

export const NONCE_BYTES = 32
const CLUSTER_ID_LENGTH_MAX = 100
const FEATURES_MAX = 64
const NODE_ID_MAX = 2 ** 31 - 1

/**
 * The connection types. Two members have separate control and data connections, so that bulk data does not
 * delay votes. A non-member has one connection, for requests.
 */
const CHANNELS = ['control', 'data', 'non-member'] as const
export type ChannelName = (typeof CHANNELS)[number]

const isHello = objectOf<Hello>({
  clusterId: nullOr(boundedString(CLUSTER_ID_LENGTH_MAX)),
  nodeId: nullOr(integerInRange(0, NODE_ID_MAX)),
  directoryId: isUuid,
  incarnation: isUuid,
  features: listOf(boundedString(100), FEATURES_MAX),
  channel: oneOf(...CHANNELS),
  pairId: integerInRange(0),
  startCount: optional(integerInRange(0)),
})

/** The identity that a broker process presents to other brokers. */
export interface PeerIdentity {
  /** The ID of the broker's cluster, or null if it has not joined one yet. */
  readonly clusterId: string | null
  /** Null if the broker has not been assigned a node id yet. */
  readonly nodeId: number | null
  /** The id of the data directory. A different directory means a different broker. */
  readonly directoryId: Uuid
  /** A random id that changes each time the process starts. */
  readonly incarnation: Uuid
  /** How many starts the data directory had recorded before this one, if any. An old copy has fewer. */
  readonly startCount?: number | undefined
  /** The capabilities that the broker supports in addition to its protocol version. */
  readonly features: readonly string[]
}

/** The channel and the connection pair that an inter-broker connection belongs to. */
export interface ConnectionPurpose {
  readonly channel: ChannelName
  /** A sequence number assigned by the dialing process. Both connections of a pair have the same id. */
  readonly pairId: number
}

/** The first message of the inter-broker handshake, in which each side identifies itself. */
export type Hello = PeerIdentity & ConnectionPurpose

/** Encodes a HELLO. Both sides' HMAC proofs cover these bytes. `nonce` must be NONCE_BYTES random bytes. */
export function encodeHello(hello: Hello, nonce: Buffer): Buffer {
  const { clusterId, nodeId, directoryId, incarnation, features, channel, pairId, startCount } = hello
  const ids = [clusterId, nodeId, directoryId, incarnation]
  const versionMin = features.includes(MIGRATED_FEATURE) ? MIGRATED_VERSION_MIN : VERSION_MIN
  return packr.pack([versionMin, VERSION_MAX, ...ids, features, channel, pairId, nonce, startCount])
}

/** Returns the frame header that carries an encoded HELLO. */
export function encodeHelloHeader(bytes: Buffer): Buffer {
  return packr.pack([MAGIC, bytes])
}

/**
 * Returns the HELLO in a frame's header fields, both decoded and as bytes.
 * @throws PeerRejectedError if the HELLO is malformed or there is no common protocol version.
 */
export function decodeHello(fields: readonly unknown[]): { readonly hello: Hello; readonly bytes: Buffer } {
  const [magic, bytes] = fields
  if (magic !== MAGIC || !Buffer.isBuffer(bytes)) throw notAPeerError()
  const values = decodeArray(bytes)
  const [versionMin, versionMax] = values
  if (!isIntegerAtLeast(versionMin, 0) || !isIntegerAtLeast(versionMax, 0)) throw notAPeerError()
  if (versionMin > VERSION_MAX || versionMax < VERSION_MIN) {
    // Both brokers log this message, so it cannot refer to "this broker".
    const versions = `the rejected broker supports ${versionMin} to ${versionMax}, its peer ${VERSION_MIN} to ${VERSION_MAX}`
    throw new PeerRejectedError(
      'no-common-version',
      `no common inter-broker protocol version (${versions}): upgrade the older broker`,
    )
  }
  const [clusterId, nodeId, directoryId, incarnation, features, channel, pairId, nonce, startCount] =
    values.slice(2)
  const hello = { clusterId, nodeId, directoryId, incarnation, features, channel, pairId, startCount }
  if (!isHello(hello) || !Buffer.isBuffer(nonce) || nonce.length !== NONCE_BYTES) throw notAPeerError()
  return { hello, bytes }
}

function decodeArray(bytes: Buffer): readonly unknown[] {
  const values: unknown = tryOrNull(() => packr.unpack(bytes))
  if (!Array.isArray(values)) throw notAPeerError()
  return values
}

/** Returns the error for a connection that does not follow the inter-broker handshake. */
export function notAPeerError(): PeerRejectedError {
  return new PeerRejectedError(
    'not-a-peer',
    'the other side of the inter-broker connection is not a Millrace broker',
  )
}

/** Returns a name for the broker to use in error messages, such as "node 3". */
export function describePeer({ nodeId, directoryId }: PeerIdentity): string {
  return nodeId === null ? `a new broker (directory id ${uuidToString(directoryId)})` : `node ${nodeId}`
}

/**
 * Checks, from the two identities alone, that `local` and `remote` can be brokers of the same cluster.
 * @throws PeerRejectedError if they cannot.
 */
export function checkHello(local: PeerIdentity, remote: Hello): void {
  if (local.incarnation === remote.incarnation)
    throw new PeerRejectedError(
      'connected-to-itself',
      `${describePeer(local)} connected to itself: the address configured for another broker points to this one`,
    )
  const { clusterId } = local
  if (clusterId !== null && remote.clusterId !== null && clusterId !== remote.clusterId)
    throw new PeerRejectedError(
      'wrong-cluster',
      `${describePeer(remote)} belongs to cluster ${remote.clusterId}, but ${describePeer(local)} belongs to cluster ${clusterId}`,
    )
  if (remote.channel === 'non-member') return
  for (const side of [local, remote])
    if (side.nodeId === null || side.clusterId === null)
      throw new PeerRejectedError('not-a-member', `${describePeer(side)} has not joined a cluster yet`)
  if (local.nodeId === remote.nodeId) throw duplicateNodeIdError(local, remote)
}

/** Returns the error that rejects `remote` because its release or its data directory is too old, or null. */
export function admissionErrorOf(context: PeerContext, remote: PeerIdentity): PeerRejectedError | null {
  const error = context.validateFeatures?.(remote.features) ?? null
  if (error !== null)
    return new PeerRejectedError(
      'release-too-old',
      `${describePeer(remote)} runs a release that is too old: ${error}`,
    )
  if (context.isObsolete?.(remote) !== true) return null
  return new PeerRejectedError(
    'outdated',
    `${describePeer(remote)} was started with a replaced disk or an old copy of its data`,
  )
}

/** Returns the error that rejects `remote` because `holder` already uses its node id. */
export function duplicateNodeIdError(holder: PeerIdentity, remote: PeerIdentity): PeerRejectedError {
  const directories = `${uuidToString(holder.directoryId)} and ${uuidToString(remote.directoryId)}`
  return new PeerRejectedError(
    'node-taken',
    `two brokers use node id ${holder.nodeId} (directory ids ${directories}): give one of them a different node.id`,
  )
}

/** The dependencies, identity and credentials shared by all of a broker's inter-broker connections. */
export interface PeerContext {
  readonly network: Network
  readonly environment: Environment
  readonly identity: PeerIdentity
  /**
   * The secret that all brokers share, or null for no authentication. It must resist offline guessing,
   * because an impostor that accepts a connection receives an HMAC made with it.
   */
  readonly secret: string | null
  /** Returns whether a peer's data directory is known to be replaced, or to be an old copy. */
  readonly isObsolete?: ((remote: PeerIdentity) => boolean) | undefined
  /** Returns why a peer with these features must not connect, or null. Default: all peers are accepted. */
  readonly validateFeatures?: ((features: readonly string[]) => string | null) | undefined
}
