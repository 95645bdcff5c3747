import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { keptCountOn } from './broker-duty.ts'
import type { BrokerImage } from './broker-image.ts'
import { firstLevels, releaseFault } from './features.ts'
import type { CommandOf, OutcomeOf, Refused } from './metadata-command.ts'
import type { MetadataEvent } from './metadata-event.ts'
import type { MetadataState } from './metadata-image.ts'

/** The largest number of a broker: it is an int32 on the wire. */
const BROKER_ID_MAX = 2 ** 31 - 1

/** The most brokers of a cluster: each knows all others, and whoever joins need not come back. */
export const BROKERS_MAX = 1000

/**
 * The registration of a broker (KIP-631), and the event that it takes. A directory has one number for good. A number may go on to
 * another directory once nobody hears the broker that had it.
 */
export function planRegistration(
  command: CommandOf<'register-broker'>,
  state: MetadataState,
): { readonly outcome: OutcomeOf<'register-broker'>; readonly events: readonly MetadataEvent[] } {
  const { directoryId, incarnation, rack, endpoints, peerAddress } = command
  const refused = (errorCode: number, message: string) => ({
    outcome: { kind: 'register-broker' as const, errorCode, message, brokerId: -1, epoch: -1 },
    events: [],
  })
  const owner = [...state.brokers.values()].find((broker) => broker.directoryId === directoryId)
  const id = command.brokerId ?? owner?.id ?? nextBrokerId(state)
  if (owner !== undefined && owner.id !== id)
    return refused(ERROR_CODES.INVALID_REGISTRATION, `The data directory belongs to broker ${owner.id}`)
  if (!Number.isInteger(id) || id < 0 || id > BROKER_ID_MAX)
    return refused(ERROR_CODES.INVALID_REGISTRATION, `Broker id ${id} is out of range`)
  const known = state.brokers.get(id)
  const isAnother = known !== undefined && known !== owner && known.directoryId !== null
  if (isAnother && !known.isFenced)
    return refused(
      ERROR_CODES.DUPLICATE_BROKER_REGISTRATION,
      `Broker id ${id} is in use by another broker that is running or stopped only recently`,
    )
  const features = command.features ?? []
  const fault = releaseFault(state.levels, features)
  if (fault !== null) return refused(ERROR_CODES.UNSUPPORTED_VERSION, fault)
  const registered = (epoch: number) => ({
    kind: 'register-broker' as const,
    errorCode: ERROR_CODES.NONE,
    message: null,
    brokerId: id,
    epoch,
  })
  if (known === undefined && state.brokers.size >= BROKERS_MAX)
    return refused(
      ERROR_CODES.POLICY_VIOLATION,
      `The cluster already has the maximum of ${BROKERS_MAX} brokers`,
    )
  if (known !== undefined && known === owner && (command.isJoining || isRepeated(command, known)))
    return { outcome: registered(known.epoch), events: [] }
  const epoch = state.given.brokerEpoch + 1
  const broker: BrokerImage = {
    id,
    incarnation,
    epoch,
    rack,
    endpoints,
    directoryId,
    firstDirectoryId: known?.firstDirectoryId ?? directoryId,
    peerAddress,
    isFenced: command.isJoining === true,
    features,
    isDiskLow: command.isDiskLow || undefined,
  }
  const founding = isFounded(state) ? [] : [FOUNDING]
  return { outcome: registered(epoch), events: [...founding, { kind: 'broker-registered', broker }] }
}

/** The levels that a cluster begins with. */
const FOUNDING: MetadataEvent = { kind: 'features-finalised', epoch: 1, levels: [...firstLevels()] }

/** Whether a broker was ever registered. */
function isFounded({ given, topics }: MetadataState): boolean {
  return given.brokerEpoch >= 0 || topics.size > 0
}

/** Whether this run of the broker has said all of that before. */
function isRepeated(command: CommandOf<'register-broker'>, known: BrokerImage): boolean {
  type Said = typeof command | BrokerImage
  const said = ({ incarnation, rack, endpoints, peerAddress, features, isDiskLow }: Said) =>
    JSON.stringify([
      features ?? [],
      isDiskLow === true,
      incarnation,
      rack,
      endpoints.map(({ listener, host, port }) => [listener, host, port]),
      peerAddress && [peerAddress.host, peerAddress.port],
    ])
  return said(command) === said(known)
}

/** A number that no broker has had, as long as there are such. */
function nextBrokerId({ given, brokers }: MetadataState): number {
  if (given.brokerId < BROKER_ID_MAX) return given.brokerId + 1
  let id = 1
  while (brokers.has(id)) id++
  return id
}

/** The event that fences a broker or takes that back, null: it is so already. The epoch tells which run of it is meant. */
export function planFencing(
  { brokerId, brokerEpoch }: { readonly brokerId: number; readonly brokerEpoch: number },
  isFenced: boolean,
  state: MetadataState,
): MetadataEvent | Refused | null {
  const refusal = epochRefusal(brokerId, brokerEpoch, state)
  if (refusal !== null) return refusal
  if (state.brokers.get(brokerId)?.isFenced === isFenced) return null
  return { kind: 'fencing-changed', brokerId, isFenced }
}

/** Why a command of this run of a broker is refused, or null. */
export function epochRefusal(brokerId: number, brokerEpoch: number, state: MetadataState): Refused | null {
  const broker = state.brokers.get(brokerId)
  if (broker === undefined) return unregistered(brokerId)
  if (broker.epoch === brokerEpoch) return null
  return {
    errorCode: ERROR_CODES.STALE_BROKER_EPOCH,
    message: `Stale broker epoch ${brokerEpoch}: broker ${brokerId} is at epoch ${broker.epoch}`,
  }
}

/** The event that forgets a broker which is gone for good, or why not yet. */
export function planUnregistration(brokerId: number, state: MetadataState): MetadataEvent | Refused | null {
  const broker = state.brokers.get(brokerId)
  if (broker === undefined) return unregistered(brokerId)
  const refused = (message: string): Refused => ({ errorCode: ERROR_CODES.INVALID_REQUEST, message })
  if (!broker.isFenced)
    return refused(
      `Broker ${brokerId} is running or stopped only recently: stop it and wait until the cluster marks it offline`,
    )
  const count = keptCountOn(brokerId, state)
  if (count > 0)
    return refused(`Broker ${brokerId} still has replicas of ${count} partition(s): reassign them first`)
  return { kind: 'broker-unregistered', brokerId }
}

function unregistered(brokerId: number): Refused {
  return { errorCode: ERROR_CODES.BROKER_ID_NOT_REGISTERED, message: `Broker ${brokerId} is not registered` }
}
