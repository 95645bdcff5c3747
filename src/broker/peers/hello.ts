import { type Uuid, uuidToString } from '../../base/uuid.ts'
import { isText, isUuid, isWhole } from './fields.ts'
import { packr } from './frame.ts'
import { PeerRefusedError } from './refusal.ts'

/** The first words of whoever wants to be a broker's peer. */
const MAGIC = 'millrace-peer'
/** Versions of the protocol between brokers that this release speaks. */
const VERSION_MIN = 1
const VERSION_MAX = 1

export const NONCE_BYTES = 32
const CLUSTER_ID_LENGTH_MAX = 100
const FEATURES_MAX = 64
const NODE_ID_MAX = 2 ** 31 - 1

/**
 * The purposes of connections: a pair of brokers has one for control and one for data, so that bulk delays no vote. A guest has
 * one for requests.
 */
const CHANNELS = ['control', 'data', 'guest'] as const
export type ChannelName = (typeof CHANNELS)[number]

/** A process as its peers see it. */
export interface PeerIdentity {
  /** null: it is in none yet. */
  readonly clusterId: string | null
  /** null: it has none yet. */
  readonly nodeId: number | null
  /** Of its data directory: another one is another broker. */
  readonly directoryId: Uuid
  /** Random, another one at each start of the process. */
  readonly incarnation: Uuid
  /** Names of what it can do beyond the protocol's version. */
  readonly features: readonly string[]
}

/** Why a process that says these features of its release is not to be a peer; null: it may be. */
export type FeaturesFault = (features: readonly string[]) => string | null

/** The purpose of one connection. */
export interface Purpose {
  readonly channel: ChannelName
  /** Counts the pairs of connections that one process has made: both of a pair have the same. */
  readonly link: number
}

/** HELLO: what each side says of itself before anything else. */
export type Hello = PeerIdentity & Purpose

/** A HELLO as bytes, which both sides prove that they know. `nonce` is random, of NONCE_BYTES. */
export function encodeHello(hello: Hello, nonce: Buffer): Buffer {
  const { clusterId, nodeId, directoryId, incarnation, features, channel, link } = hello
  const ids = [clusterId, nodeId, directoryId, incarnation]
  return packr.pack([VERSION_MIN, VERSION_MAX, ...ids, features, channel, link, nonce])
}

/** The control part of the frame that brings it. */
export function helloControl(bytes: Buffer): Buffer {
  return packr.pack([MAGIC, bytes])
}

/**
 * The bytes of the HELLO in a frame, and what they say. Throws a PeerRefusedError where it is none, or of a release that speaks none
 * of our versions.
 */
export function helloOf(fields: readonly unknown[]): { readonly hello: Hello; readonly bytes: Buffer } {
  const [magic, bytes] = fields
  if (magic !== MAGIC || !Buffer.isBuffer(bytes)) throw stranger()
  const said = unpacked(bytes)
  const [versionMin, versionMax] = said
  if (!isWhole(versionMin, 0) || !isWhole(versionMax, 0)) throw stranger()
  if (versionMin > VERSION_MAX || versionMax < VERSION_MIN) {
    const versions = `the other broker supports ${versionMin} to ${versionMax}, this broker ${VERSION_MIN} to ${VERSION_MAX}`
    throw new PeerRefusedError(
      'no-common-version',
      `no common inter-broker protocol version (${versions}): upgrade the older broker`,
    )
  }
  return { hello: helloIn(said.slice(2)), bytes }
}

function unpacked(bytes: Buffer): readonly unknown[] {
  let said: unknown
  try {
    said = packr.unpack(bytes)
  } catch {
    throw stranger()
  }
  if (!Array.isArray(said)) throw stranger()
  return said
}

function helloIn(said: readonly unknown[]): Hello {
  const [clusterId, nodeId, directoryId, incarnation, features, channelName, link, nonce] = said
  const channel = CHANNELS.find((name) => name === channelName)
  if (clusterId !== null && !isText(clusterId, CLUSTER_ID_LENGTH_MAX)) throw stranger()
  if (nodeId !== null && !(isWhole(nodeId, 0) && nodeId <= NODE_ID_MAX)) throw stranger()
  if (!isUuid(directoryId) || !isUuid(incarnation) || !isFeatures(features)) throw stranger()
  if (channel === undefined || !isWhole(link, 0)) throw stranger()
  if (!Buffer.isBuffer(nonce) || nonce.length !== NONCE_BYTES) throw stranger()
  return { clusterId, nodeId, directoryId, incarnation, features, channel, link }
}

function stranger(): PeerRefusedError {
  return new PeerRefusedError(
    'not-a-peer',
    'the other side of the inter-broker connection is not a Millrace broker',
  )
}

function isFeatures(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.length <= FEATURES_MAX && value.every((name) => isText(name, 100))
}

/** A process in a sentence. */
export function describe({ nodeId, directoryId }: PeerIdentity): string {
  return nodeId === null ? `a new broker (directory id ${uuidToString(directoryId)})` : `node ${nodeId}`
}

/** Throws a PeerRefusedError where `own` and `other` cannot be brokers of one cluster, whatever others say. */
export function checkHello(own: PeerIdentity, other: Hello): void {
  if (own.incarnation === other.incarnation)
    throw new PeerRefusedError(
      'connected-to-itself',
      `${describe(own)} connected to itself: the address configured for another broker points to this one`,
    )
  const { clusterId } = own
  if (clusterId !== null && other.clusterId !== null && clusterId !== other.clusterId)
    throw new PeerRefusedError(
      'wrong-cluster',
      `${describe(other)} belongs to cluster ${other.clusterId}, but ${describe(own)} belongs to cluster ${clusterId}`,
    )
  if (other.channel === 'guest') return
  for (const side of [own, other])
    if (side.nodeId === null || side.clusterId === null)
      throw new PeerRefusedError('not-a-member', `${describe(side)} has not joined a cluster yet`)
  if (own.nodeId === other.nodeId) throw nodeTaken(own, other)
}

/** Throws a PeerRefusedError where the release of `other` lacks something that the cluster uses. */
export function checkRelease(
  { featuresFault }: { readonly featuresFault?: FeaturesFault | undefined },
  other: PeerIdentity,
): void {
  const fault = featuresFault?.(other.features) ?? null
  if (fault !== null)
    throw new PeerRefusedError(
      'release-too-old',
      `${describe(other)} runs a release that is too old: ${fault}`,
    )
}

/** The refusal of `other`, whose number belongs to `holder`. */
export function nodeTaken(
  holder: Pick<PeerIdentity, 'nodeId' | 'directoryId'>,
  other: PeerIdentity,
): PeerRefusedError {
  const directories = `${uuidToString(holder.directoryId)} and ${uuidToString(other.directoryId)}`
  return new PeerRefusedError(
    'node-taken',
    `two brokers use node id ${holder.nodeId} (directory ids ${directories}): give one of them a different node.id`,
  )
}
