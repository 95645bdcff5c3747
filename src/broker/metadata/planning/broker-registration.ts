import { RELEASE_LEVEL_MAX } from '../../../base/format-version.ts'
import type { BrokerImage } from '../broker-image.ts'
import {
  RELEASE_FEATURE,
  releaseLevelOf,
  SUPPORTED_FEATURE_RANGES,
  validateFeatureRanges,
} from '../features.ts'
import { type CommandOf, type ItemRejection, reject } from '../metadata-command.ts'
import type { MetadataEvent } from '../metadata-event.ts'
import type { MetadataState } from '../metadata-image.ts'
import {
  directoryHistoryOf,
  OBSOLETE_REASONS,
  obsolescenceOf,
  validateTakeover,
} from './broker-replacement.ts'
import { retainedReplicaCount } from './broker-states.ts'
import { planServicePartitions } from './service-partitions.ts'

/** The largest broker id, which is an int32 in the Kafka protocol. */
const BROKER_ID_MAX = 2 ** 31 - 1

/**
 * The maximum number of registered brokers. Every broker tracks all others, and a broker that joins may never
 * come back.
 */
export const BROKERS_MAX = 1000

/**
 * Plans a broker registration (KIP-631), or returns a rejection. A data directory keeps its broker id
 * permanently. Another directory can take over an id only as `validateTakeover` allows.
 */
export function planRegistration(
  command: CommandOf<'register-broker'>,
  state: MetadataState,
): { readonly broker: BrokerImage; readonly events: readonly MetadataEvent[] } | ItemRejection {
  const { directoryId, incarnation, rack, endpoints, peerAddress, features } = command
  const owner = [...state.brokers.values()].find((broker) => broker.directoryId === directoryId)
  const id = command.brokerId ?? owner?.id ?? nextBrokerId(state)
  if (owner !== undefined && owner.id !== id)
    return reject('INVALID_REGISTRATION', `The data directory belongs to broker ${owner.id}`)
  if (!Number.isInteger(id) || id < 0 || id > BROKER_ID_MAX)
    return reject('INVALID_REGISTRATION', `Broker id ${id} is out of range`)
  const existing = state.brokers.get(id)
  const obsolescence = obsolescenceOf(existing, command)
  if (obsolescence !== null) return reject('INVALID_REGISTRATION', OBSOLETE_REASONS[obsolescence])
  const conflict =
    existing === undefined || existing === owner ? null : validateTakeover(command, existing, state)
  if (conflict !== null) return reject('DUPLICATE_BROKER_REGISTRATION', conflict)
  const error = validateFeatureRanges(state.levels, features)
  if (error !== null) return reject('UNSUPPORTED_VERSION', error)
  if (existing === undefined && state.brokers.size >= BROKERS_MAX)
    return reject('POLICY_VIOLATION', `The cluster already has the maximum of ${BROKERS_MAX} brokers`)
  if (owner !== undefined && (command.isJoining || isDuplicateRegistration(command, owner)))
    return { broker: owner, events: [] }
  const epoch = state.lastIssued.brokerEpoch + 1
  const broker: BrokerImage = {
    id,
    incarnation,
    epoch,
    rack,
    hostId: command.hostId,
    httpUrl: command.httpUrl,
    // Unknown fields in a peer's command must not reach the log.
    endpoints: endpoints.map(({ listener, host, port }) => ({ listener, host, port })),
    directoryId,
    peerAddress: peerAddress && { host: peerAddress.host, port: peerAddress.port },
    isFenced: command.isJoining === true,
    features,
    isDiskLow: command.isDiskLow || undefined,
    seedOption: command.seedOption,
    ...directoryHistoryOf(command, existing),
  }
  const levelEvents = planReleaseLevel(command, state)
  if ('errorCode' in levelEvents) return levelEvents
  return {
    broker,
    events: [...levelEvents, ...planServicePartitions(command, state), { kind: 'broker-registered', broker }],
  }
}

/**
 * Finalizes the highest level in a new cluster. A repair or an unsafe recovery can remove a finalization from the
 * metadata log while the data of that level remains. The level is then restored from the broker's data directory,
 * before the broker opens its partitions.
 */
function planReleaseLevel(
  { storedLevel }: CommandOf<'register-broker'>,
  state: MetadataState,
): readonly MetadataEvent[] | ItemRejection {
  if (isBootstrapped(state) && (storedLevel ?? 1) <= releaseLevelOf(state)) return []
  const level = storedLevel ?? RELEASE_LEVEL_MAX
  const levels = new Map(state.levels).set(RELEASE_FEATURE, level)
  if (validateFeatureRanges(levels, SUPPORTED_FEATURE_RANGES) !== null)
    return reject(
      'INVALID_REGISTRATION',
      `The data directory is at feature level ${level}, which the controller's release does not support: upgrade the other brokers first`,
    )
  return [{ kind: 'features-finalized', epoch: state.levelsEpoch + 1, levels: [...levels] }]
}

/** Whether a broker was ever registered. */
function isBootstrapped({ lastIssued, topics }: MetadataState): boolean {
  return lastIssued.brokerEpoch >= 0 || topics.size > 0
}

/** Whether the same broker incarnation is already registered with identical values. */
function isDuplicateRegistration(command: CommandOf<'register-broker'>, existing: BrokerImage): boolean {
  type Registration = typeof command | BrokerImage
  const fingerprint = ({
    incarnation,
    rack,
    hostId,
    httpUrl,
    endpoints,
    peerAddress,
    features,
    isDiskLow,
  }: Registration) =>
    JSON.stringify([
      features,
      isDiskLow === true,
      incarnation,
      rack,
      hostId,
      httpUrl,
      endpoints.map(({ listener, host, port }) => [listener, host, port]),
      peerAddress && [peerAddress.host, peerAddress.port],
    ])
  return fingerprint(command) === fingerprint(existing)
}

/** Returns a broker id that was never used, or the lowest free id once the int32 range is exhausted. */
function nextBrokerId({ lastIssued, brokers }: MetadataState): number {
  if (lastIssued.brokerId < BROKER_ID_MAX) return lastIssued.brokerId + 1
  let id = 1
  while (brokers.has(id)) id++
  return id
}

/**
 * Returns the event that fences or unfences a broker, or null if it is already in that state. Rejects an
 * unknown broker or a stale broker epoch.
 */
export function planFencing(
  { brokerId, brokerEpoch }: { readonly brokerId: number; readonly brokerEpoch: number },
  isFenced: boolean,
  state: MetadataState,
): MetadataEvent | ItemRejection | null {
  const rejection = validateBrokerEpoch(brokerId, brokerEpoch, state)
  if (rejection !== null) return rejection
  if (state.brokers.get(brokerId)?.isFenced === isFenced) return null
  return { kind: 'fencing-changed', brokerId, isFenced }
}

/** Returns a rejection if the broker is not registered or `brokerEpoch` is stale, otherwise null. */
export function validateBrokerEpoch(
  brokerId: number,
  brokerEpoch: number,
  state: MetadataState,
): ItemRejection | null {
  const broker = state.brokers.get(brokerId)
  if (broker === undefined) return notRegisteredError(brokerId)
  if (broker.epoch === brokerEpoch) return null
  return reject(
    'STALE_BROKER_EPOCH',
    `Stale broker epoch ${brokerEpoch}: broker ${brokerId} is at epoch ${broker.epoch}`,
  )
}

/**
 * Returns the event that permanently removes a broker, or a rejection if the broker is unknown, is not fenced
 * or still has replicas.
 */
export function planUnregistration(brokerId: number, state: MetadataState): MetadataEvent | ItemRejection {
  const broker = state.brokers.get(brokerId)
  if (broker === undefined) return notRegisteredError(brokerId)
  if (!broker.isFenced)
    return reject(
      'INVALID_REQUEST',
      `Broker ${brokerId} is running or stopped only recently: stop it and wait until the cluster marks it offline`,
    )
  const count = retainedReplicaCount(brokerId, state)
  if (count > 0)
    return reject(
      'INVALID_REQUEST',
      `Broker ${brokerId} still has replicas of ${count} partition(s): reassign them first`,
    )
  return { kind: 'broker-unregistered', brokerId }
}

function notRegisteredError(brokerId: number): ItemRejection {
  return reject('BROKER_ID_NOT_REGISTERED', `Broker ${brokerId} is not registered`)
}
