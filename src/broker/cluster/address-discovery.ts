import type { Environment, Timer } from '../../base/environment.ts'
import type { PeerAddress } from '../metadata/broker-image.ts'
import { BROKERS_MAX } from '../metadata/broker-registration.ts'
import { formatHostAndPort } from '../options/host-and-port.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { listOf, objectOf } from '../peers/schemas.ts'
import type { AddressBook } from './address-book.ts'
import type { PeerBroker } from './cluster-join.ts'
import { ADDRESS_FIELDS, isNodeId } from './metadata-command-schema.ts'

const REQUEST = 'exchange-address'
const REQUEST_MS_MAX = 1000
const ROUND_MS = 1000
/** After this many rounds in a row with a broker missing, the search continues at the slower interval. */
const FAST_ROUNDS = 30
const SLOW_ROUND_MS = 5000

interface Announcement extends PeerAddress {
  readonly nodeId: number
}

interface Response extends Announcement {
  /**
   * The addresses that the responder has for other brokers. They can be stale, so they only serve as
   * candidates to probe.
   */
  readonly members: readonly PeerBroker[]
}

const isAnnouncement = objectOf<Announcement>({ nodeId: isNodeId, ...ADDRESS_FIELDS })
const isResponse = objectOf<Response>({
  nodeId: isNodeId,
  ...ADDRESS_FIELDS,
  members: listOf(objectOf<PeerBroker>({ id: isNodeId, ...ADDRESS_FIELDS }), BROKERS_MAX),
})

interface DiscoveryOptions {
  /** This broker and its advertised address. */
  readonly self: PeerBroker
  /** Addresses at which any broker of the cluster may be listening. */
  readonly seeds: readonly PeerAddress[]
  /** The brokers in the metadata image. Empty until the image is loaded, which needs a controller. */
  readonly registered: () => ReadonlyMap<number, unknown>
  readonly peers: PeerNetwork
  readonly addresses: AddressBook
  readonly environment: Environment
}

/**
 * Finds brokers whose address has changed. A new address can only be registered in the metadata log while a
 * quorum is connected, so this search must work without one. While any broker is not connected directly, this
 * broker exchanges node id and address with the broker at each candidate address. An address never implies a
 * node id, so brokers can swap addresses.
 */
export class AddressDiscovery {
  readonly #options: DiscoveryOptions
  /** Candidate addresses from the responses of the last round. */
  #hints: readonly PeerBroker[] = []
  #roundCount = 0
  #timer: Timer | null = null
  #isClosed = false

  constructor(options: DiscoveryOptions) {
    const { self, peers, addresses } = options
    this.#options = options
    peers.serveNonMembers(REQUEST, isAnnouncement, async (announcement): Promise<Response> => {
      this.#updateAddress(announcement)
      return { nodeId: self.id, host: self.host, port: self.port, members: addresses.members }
    })
    void this.#runRound()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  async #runRound(): Promise<void> {
    const { seeds, addresses, environment } = this.#options
    const missing = [...addresses.members, ...this.#hints].filter(({ id }) => this.#isMissing(id))
    const candidates = missing.length === 0 ? [] : [...missing, ...seeds]
    const distinct = new Map(candidates.map((address) => [formatHostAndPort(address), address]))
    this.#hints = (await Promise.all([...distinct.values()].map((address) => this.#query(address)))).flat()
    if (this.#isClosed) return
    this.#roundCount = missing.length === 0 ? 0 : this.#roundCount + 1
    const delayMs = this.#roundCount < FAST_ROUNDS ? ROUND_MS : SLOW_ROUND_MS
    this.#timer = environment.setTimer(delayMs, () => void this.#runRound())
  }

  /**
   * Exchanges addresses with the broker at this address, if there is one. Resolves to its addresses of other
   * brokers.
   */
  async #query({ host, port }: PeerAddress): Promise<readonly PeerBroker[]> {
    const { self, peers } = this.#options
    if (host === self.host && port === self.port) return []
    const body: Announcement = { nodeId: self.id, host: self.host, port: self.port }
    const request = { host, port, name: REQUEST, body, timeoutMs: REQUEST_MS_MAX }
    const response = await peers.requestAsNonMember(request).catch(() => null)
    if (!isResponse(response)) return []
    this.#updateAddress(response)
    return response.members
  }

  #updateAddress({ nodeId: id, host, port }: Announcement): void {
    const { peers, addresses } = this.#options
    if (this.#isClosed || !this.#isMissing(id)) return
    peers.addPeer(id, host, port)
    if (addresses.members.some((member) => member.id === id)) addresses.set({ id, host, port })
  }

  /**
   * Whether `id` is another member without a direct connection. Until the metadata image is loaded, every
   * node id counts as a member, because that broker may have joined while this one was down.
   */
  #isMissing(id: number): boolean {
    const { self, peers, registered } = this.#options
    const brokers = registered()
    const isMember = brokers.size === 0 || brokers.has(id)
    return id !== self.id && isMember && (!peers.isConnected(id) || peers.isRelayed(id))
  }
}
