import type { Environment } from '../../base/environment.ts'
import { type Logger, silentLogger } from '../../base/logger.ts'
import type { Network } from '../../base/network.ts'
import { type Uuid, uuidFromRandom } from '../../base/uuid.ts'
import { OWN_FEATURES } from '../metadata/features.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { hostAndPortOf } from '../options/host-and-port.ts'
import { isText } from '../peers/fields.ts'
import { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRefusedError } from '../peers/refusal.ts'
import { anything } from '../peers/shapes.ts'

import { rejectIfClaimed } from './address-claims.ts'

const REQUEST = 'standing'
const ASK_MS_MAX = 2000
const RETRY_MS = 500
/** It is said again what is waited for after so many rounds. */
const ROUNDS_PER_LINE = 60
const ADDRESS_LENGTH_MAX = 300

/** Refusals that a further try does not change. */
const FINAL: ReadonlySet<string> = new Set(['wrong-secret', 'no-common-version'])

/** The brokers of `peer.initial.brokers` cannot become one cluster as they are set. */
export class FoundingError extends Error {
  override readonly name = 'FoundingError'
}

/** The answer of a broker that is asked whether it is in a cluster. */
interface Standing {
  /** null: in none. */
  readonly clusterId: string | null
  /** Its own `peer.initial.brokers`. */
  readonly founders: readonly string[]
}

/** One address of the list, and who is there; a text says why nobody has answered. */
interface Place {
  readonly address: string
  readonly found: Standing | 'self' | { readonly silent: string }
}

/** The next step of a broker without a cluster: to found one, to join one by these addresses, or to wait for others. */
type Step =
  | { readonly kind: 'found' }
  | { readonly kind: 'join'; readonly addresses: readonly string[] }
  | { readonly kind: 'wait'; readonly line: string; readonly missing: readonly string[] }

interface FoundingSetting {
  readonly options: BrokerOptions
  readonly environment: Environment
  readonly logger: Logger
  readonly network: Network
}

/**
 * Agrees with the other brokers of `peer.initial.brokers` on who founds their cluster. It is the first of the list, and only once all others
 * have said that they are in none: one that cannot be asked may know of a cluster. Resolves to null for whoever founds it, else to the
 * addresses of members to join. Rejects with a FoundingError, or with a PeerRefusedError where another broker refuses this one for good.
 */
export async function agreeOnFounder(
  setting: FoundingSetting,
  directoryId: Uuid,
): Promise<readonly string[] | null> {
  const { options, environment, logger } = setting
  const founders = options.get('peer.initial.brokers') ?? []
  const lobby = await openLobby(setting, directoryId)
  serveStanding(lobby, null, founders)
  try {
    const own = options.get('peer.advertised.listener')
    let places = founders.map(
      (address): Place => ({ address, found: address === own ? 'self' : { silent: '' } }),
    )
    let line = ''
    for (let round = 0; ; round++) {
      places = await Promise.all(places.map((place) => (place.found === 'self' ? place : look(lobby, place))))
      const step = nextStep(places)
      if (step.kind === 'found') return null
      if (step.kind === 'join') return step.addresses
      const said = `${step.line} ${step.missing.join()}`
      if (said !== line || round % ROUNDS_PER_LINE === 0)
        logger.info(step.line, { missing: step.missing.join(', ') || undefined })
      line = said
      await new Promise<void>((resolve) => environment.setTimer(RETRY_MS, resolve))
    }
  } finally {
    await lobby.close()
  }
}

/** Checks that no cluster has a member at this broker's peer address. @throws AddressConflictError */
export async function checkAddressUnclaimed(setting: FoundingSetting, directoryId: Uuid): Promise<void> {
  const lobby = await openLobby(setting, directoryId)
  try {
    await rejectIfClaimed(lobby, setting.environment)
  } finally {
    await lobby.close()
  }
}

/** Answers whoever asks whether this broker is in a cluster. */
export function serveStanding(
  peers: PeerNetwork,
  clusterId: string | null,
  founders: readonly string[],
): void {
  peers.serveGuests(REQUEST, anything, async (): Promise<Standing> => ({ clusterId, founders }))
}

/** Says in the log which of `founders` are in another cluster than this broker: nobody has wanted that. */
export async function tellStrangers(
  peers: PeerNetwork,
  founders: readonly string[],
  logger: Logger,
): Promise<void> {
  for (const address of founders) {
    const request = { ...hostAndPortOf(address), name: REQUEST, body: null, timeoutMs: ASK_MS_MAX }
    await peers.requestAsGuest(request).catch((error: unknown) => {
      if (error instanceof PeerRefusedError && error.refusal === 'wrong-cluster')
        logger.error('a broker listed in peer.initial.brokers belongs to a different cluster', {
          address,
          reason: error.message,
        })
    })
  }
}

/** The port for other brokers, while this one is in no cluster: it answers questions and is nobody's peer. */
function openLobby(
  { options, environment, network }: FoundingSetting,
  directoryId: Uuid,
): Promise<PeerNetwork> {
  const incarnation = uuidFromRandom(environment.randomBytes(16))
  return PeerNetwork.open({
    ...{ network, environment, logger: silentLogger, secret: options.get('peer.secret') },
    ...options.peerListener!,
    identity: { clusterId: null, nodeId: null, directoryId, incarnation, features: OWN_FEATURES },
    listener: { connected() {}, lost() {}, frame() {}, drained() {} },
  })
}

async function look(lobby: PeerNetwork, { address }: Place): Promise<Place> {
  try {
    const request = { ...hostAndPortOf(address), name: REQUEST, body: null, timeoutMs: ASK_MS_MAX }
    return {
      address,
      found: standingOf(await lobby.requestAsGuest(request)) ?? {
        silent: 'the server at this address is not a Millrace broker',
      },
    }
  } catch (error) {
    if (error instanceof PeerRefusedError) {
      if (error.refusal === 'connected-to-itself') return { address, found: 'self' }
      if (FINAL.has(error.refusal)) throw error
    }
    return { address, found: { silent: error instanceof Error ? error.message : String(error) } }
  }
}

/** null: something else than a standing. */
function standingOf(answer: unknown): Standing | null {
  const { clusterId, founders } = (answer ?? {}) as Record<string, unknown>
  if (clusterId !== null && !isText(clusterId, ADDRESS_LENGTH_MAX)) return null
  if (!Array.isArray(founders) || !founders.every((one) => isText(one, ADDRESS_LENGTH_MAX))) return null
  return { clusterId, founders }
}

/** Throws a FoundingError where no waiting helps. */
function nextStep(places: readonly Place[]): Step {
  const list = places.map(({ address }) => address).join(', ')
  const members: { readonly address: string; readonly clusterId: string }[] = []
  const missing: string[] = []
  const selves: string[] = []
  for (const { address, found } of places) {
    if (found === 'self') selves.push(address)
    else if ('silent' in found) missing.push(address)
    else if (found.clusterId !== null) members.push({ address, clusterId: found.clusterId })
    else if (found.founders.join(', ') !== list) {
      const theirs = found.founders.join(', ') || 'none'
      throw new FoundingError(
        `all brokers must have the same --peers list, but this broker has ${list} and ${address} has ${theirs}`,
      )
    }
  }
  const [member] = members
  if (member !== undefined) {
    const other = members.find(({ clusterId }) => clusterId !== member.clusterId)
    if (other === undefined) return { kind: 'join', addresses: members.map(({ address }) => address) }
    const clusters = `${member.clusterId} and ${other.clusterId}`
    throw new FoundingError(
      `the brokers at ${member.address} and ${other.address} belong to different clusters: ${clusters}`,
    )
  }
  if (selves.length > 1)
    throw new FoundingError(
      `${selves.join(' and ')} are addresses of the same broker: list each broker once in --peers`,
    )
  if (selves.length === 0 && missing.length === 0)
    throw new FoundingError(`this broker's own address is missing from the list (${list}): add it to --peers`)
  const first = places[0]!.address
  if (selves[0] !== first)
    return { kind: 'wait', line: `waiting for the broker at ${first} to bootstrap the cluster`, missing }
  if (missing.length === 0) return { kind: 'found' }
  return {
    kind: 'wait',
    line: 'waiting for all initial brokers to start before bootstrapping the cluster',
    missing,
  }
}
