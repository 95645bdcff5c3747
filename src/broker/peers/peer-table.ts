import { assert } from '../../base/assert.ts'
import type { Timer } from '../../base/environment.ts'
import type { LogThrottle } from '../../base/log-throttle.ts'
import type { Wire } from '../../base/network.ts'
import type { Uuid } from '../../base/uuid.ts'
import { Dialler } from './dialler.ts'
import type { Frame } from './frame.ts'
import { type FrameConnection, HeartbeatTimeoutError } from './frame-connection.ts'
import { checkRelease, type Hello, nodeTaken } from './hello.ts'
import { type PairChannel, type PairOwner, PeerPair } from './peer-pair.ts'
import type { RequestHandlers } from './peer-requests.ts'
import type { PeerSetting } from './peer-setting.ts'
import { PeerRefusedError } from './refusal.ts'
import { RELAY_FEATURE, Relays } from './relays.ts'
import { tellEnd } from './tell-end.ts'

const BEAT_MS = 1000
/** Processes of a broker that are remembered: one that another has followed does not come back. */
const INCARNATIONS_MAX = 20

/** Facts about a process that is connected. */
interface PeerFacts {
  readonly directoryId: Uuid
  /** Another one than before: the process has started anew, and knows nothing of what was said to it. */
  readonly incarnation: Uuid
  readonly features: readonly string[]
}

/** Hears what comes from other brokers. Called out of no call to PeerNetwork but `lost` by `forget`. */
export interface PeerListener {
  /** Both connections are there. Whatever was said on earlier ones and not answered may be lost. */
  connected(node: number, facts: PeerFacts): void
  lost(node: number): void
  /** The fields of the frame come from outside: they are to be checked. */
  frame(node: number, frame: Frame): void
  /** `send` has returned false for this channel, and would not now. */
  drained(node: number, channel: PairChannel): void
  /** Somebody calls a release too old, maybe this one. Whoever reaches the port can say so: it is to be looked into. */
  releaseRefused?(): void
  /** Whether that broker has said that it is about to stop. */
  isLeaving?(node: number): boolean
}

/** Another broker, connected or not. */
interface Peer {
  pair: PeerPair | null
  /** The listener was told that it is connected. */
  isConnected: boolean
  /** null: the other side connects. */
  dialler: Dialler | null
  /** The processes that were connected as this broker, the last one at the end. */
  incarnations: readonly Uuid[]
}

/** The other brokers that one knows, and the pairs of connections to them. */
export class PeerTable implements PairOwner {
  setting: PeerSetting
  readonly handlers: RequestHandlers
  readonly frameBytesMax: number
  readonly relays = new Relays(this)
  /** Starts the handshake of a connection that another broker has opened through a relay. */
  readonly accept: (wire: Wire) => void
  readonly #listener: PeerListener
  readonly #log: LogThrottle
  readonly #peers = new Map<number, Peer>()
  readonly #removed = new Set<number>()
  #beatTimer: Timer | null = null
  #lastLink = 0

  constructor(
    setting: PeerSetting,
    handlers: RequestHandlers,
    frameBytesMax: number,
    listener: PeerListener,
    log: LogThrottle,
    accept: (wire: Wire) => void,
  ) {
    this.accept = accept
    this.setting = setting
    this.handlers = handlers
    this.frameBytesMax = frameBytesMax
    this.#listener = listener
    this.#log = log
  }

  get environment(): PeerSetting['environment'] {
    return this.setting.environment
  }

  get nodeId(): number | null {
    return this.setting.identity.nodeId
  }

  /** This broker has another identity now. */
  join(clusterId: string, nodeId: number): void {
    assert(this.#peers.size === 0, 'the node id must not change after connecting to other brokers')
    this.setting = { ...this.setting, identity: { ...this.setting.identity, clusterId, nodeId } }
  }

  /** See PeerNetwork.meet. */
  meet(node: number, host: string, port: number): void {
    const { nodeId } = this.setting.identity
    assert(
      nodeId !== null && nodeId !== node,
      'a broker must have a node id, different from that of the broker it connects to',
    )
    this.#removed.delete(node)
    const peer = this.#peerOf(node)
    if (nodeId < node) return
    if (peer.dialler === null) peer.dialler = new Dialler(node, host, port, this)
    else peer.dialler.moveTo(host, port)
  }

  /** See PeerNetwork.forget. */
  forget(node: number): void {
    this.#removed.add(node)
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    this.#peers.delete(node)
    peer.dialler?.stop()
    peer.pair?.close()
    if (peer.isConnected) this.#listener.lost(node)
  }

  /** The cluster has come to another level: closes the connections to brokers that lack it, which are refused from now on. */
  judgeAgain(): void {
    for (const peer of this.#peers.values()) {
      const { pair, dialler } = peer
      if (pair === null || (this.setting.featuresFault?.(pair.other.features) ?? null) === null) continue
      pair.close()
      peer.pair = null
      dialler?.lost()
      this.#lost(pair.node, peer)
    }
  }

  /** Hears why two processes have not become peers. */
  failed(error: Error): void {
    if (error instanceof PeerRefusedError && error.refusal === 'release-too-old')
      this.#listener.releaseRefused?.()
  }

  isConnected(node: number): boolean {
    return this.#peers.get(node)?.isConnected ?? false
  }

  /** The connections to `node`, or one of them; null: there is none. */
  pairOf(node: number): PeerPair | null {
    return this.#peers.get(node)?.pair ?? null
  }

  /** See PeerNetwork.relayedCount. */
  get relayedCount(): number {
    return [...this.#peers.values()].filter(({ pair }) => pair?.isOpen && pair.relay !== null).length
  }

  /** The open pair of connections to `node`, if it can carry tunnels. */
  relayPairOf(node: number): PeerPair | null {
    const pair = this.pairOf(node)
    return pair?.isOpen && pair.relay === null && pair.other.features.includes(RELAY_FEATURE) ? pair : null
  }

  /** The brokers that may be able to forward a connection to `node`. */
  relaysTo(node: number): number[] {
    return [...this.#peers.keys()].filter((other) => other !== node && this.relayPairOf(other) !== null)
  }

  close(): void {
    this.#beatTimer?.cancel()
    for (const { dialler, pair } of this.#peers.values()) {
      dialler?.stop()
      pair?.close()
    }
    this.#peers.clear()
  }

  /** Throws a PeerRefusedError where `other`, a member of the cluster that wants to connect, is not to. */
  judge(other: Hello): void {
    const { nodeId, incarnation, link } = other
    const own = this.setting.identity.nodeId
    if (this.#removed.has(nodeId!))
      throw new PeerRefusedError('removed', `node ${nodeId} was removed from the cluster`)
    if (nodeId! < own!)
      throw new PeerRefusedError(
        'wrong-direction',
        `node ${nodeId} must wait for node ${own} to open the connection between the two brokers`,
      )
    checkRelease(this.setting, other)
    const peer = this.#peers.get(nodeId!)
    if (peer?.incarnations.slice(0, -1).includes(incarnation))
      throw new PeerRefusedError(
        'outdated',
        `a newer process is running as node ${nodeId}, with the same data directory or a copy of it: stop one of the two processes`,
      )
    const before = peer?.pair?.other
    if (before === undefined) return
    if (before.directoryId !== other.directoryId) throw nodeTaken(before, other)
    if (before.incarnation === incarnation && link < before.link)
      throw new PeerRefusedError(
        'outdated',
        `node ${nodeId} has already opened a newer connection to this broker`,
      )
  }

  /** Takes a connection that another broker has made. */
  admit(connection: FrameConnection, channel: PairChannel, other: Hello): void {
    const node = other.nodeId!
    const peer = this.#peerOf(node)
    if (!peer.incarnations.includes(other.incarnation))
      peer.incarnations = [...peer.incarnations, other.incarnation].slice(-INCARNATIONS_MAX)
    if (!peer.pair?.isOf(other)) this.#replace(peer, new PeerPair(node, other, this))
    peer.pair!.add(channel, connection)
  }

  nextLink(): number {
    return ++this.#lastLink
  }

  began(pair: PeerPair): void {
    this.#replace(this.#peerOf(pair.node), pair)
  }

  missed(node: number, address: string, error: Error): void {
    this.failed(error)
    const level = error instanceof PeerRefusedError ? 'warn' : 'info'
    this.#log.log(level, 'failed to connect to another broker', { node, address, reason: error.message })
  }

  opened(pair: PeerPair): void {
    const { node, other } = pair
    const peer = this.#peers.get(node)!
    peer.isConnected = true
    this.#beatTimer ??= this.environment.setTimer(BEAT_MS, this.#beat)
    if (pair.relay === null) this.#log.log('info', 'connected to another broker', { node })
    else
      this.#log.log(
        'warn',
        'connected to another broker through a relay because the direct connection failed; check the network between the two brokers',
        { node, relay: pair.relay },
      )
    this.#listener.connected(node, other)
  }

  frame({ node }: PeerPair, frame: Frame): void {
    this.#listener.frame(node, frame)
  }

  relayed(pair: PeerPair, frame: Frame): void {
    this.relays.take(pair, frame)
  }

  drained({ node }: PeerPair, channel: PairChannel): void {
    this.#listener.drained(node, channel)
  }

  ended(pair: PeerPair, error: Error | null): void {
    const { node } = pair
    const peer = this.#peers.get(node)!
    peer.pair = null
    peer.dialler?.lost(error instanceof HeartbeatTimeoutError && pair.relay === null)
    const fields = { node, address: pair.remoteAddress }
    if (error?.cause === undefined && this.#listener.isLeaving?.(node) === true)
      this.#log.log('info', 'another broker shut down', fields)
    else tellEnd(this.#log, 'lost the connection to another broker', fields, error)
    this.#lost(node, peer)
  }

  #peerOf(node: number): Peer {
    let peer = this.#peers.get(node)
    if (peer === undefined) {
      peer = { pair: null, isConnected: false, dialler: null, incarnations: [] }
      this.#peers.set(node, peer)
    }
    return peer
  }

  /** A broker that comes again has lost what was before, whether or not this side has noticed. */
  #replace(peer: Peer, pair: PeerPair): void {
    peer.pair?.close()
    peer.pair = pair
    this.#lost(pair.node, peer)
  }

  #lost(node: number, peer: Peer): void {
    if (!peer.isConnected) return
    peer.isConnected = false
    this.#listener.lost(node)
  }

  readonly #beat = (): void => {
    this.#beatTimer = null
    for (const { pair } of [...this.#peers.values()]) {
      if (pair === null) continue
      this.#beatTimer ??= this.environment.setTimer(BEAT_MS, this.#beat)
      pair.beat()
    }
  }
}
