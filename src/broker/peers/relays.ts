import type { Environment } from '../../base/environment.ts'
import type { NetworkConnection } from '../../base/network.ts'
import { isIntegerAtLeast } from '../../base/peer-schemas.ts'
import type { ConnectionPair, PeerChannel } from './connection-pair.ts'
import { type Frame, FrameError } from './frame.ts'
import { TUNNEL_STEPS, Tunnel, type TunnelStep } from './tunnel.ts'

/**
 * The handshake feature by which a broker announces that it forwards and accepts connections tunneled through
 * a third broker.
 */
export const RELAY_FEATURE = 'relay'

const TUNNEL_ID_MAX = 2 ** 48

/**
 * The header of a `relayed` frame: [source, target, tunnel id, channel, step, position]. Only a `data` step
 * has a payload.
 */
interface Envelope {
  readonly source: number
  readonly target: number
  readonly id: number
  readonly channel: PeerChannel
  readonly step: TunnelStep
  readonly position: number
}

/** The dependencies of `Relays` on the local broker. */
interface RelayHost {
  readonly environment: Environment
  readonly nodeId: number | null
  /**
   * Returns the open connection pair to `node` if it is direct and `node` has RELAY_FEATURE, or else null.
   */
  relayPairOf(node: number): ConnectionPair | null
  /** Accepts a connection that another broker has opened through a relay. */
  accept(wire: NetworkConnection): void
}

interface OpenTunnel {
  readonly tunnel: Tunnel
  /** Resolves the pending `connect`. Null once the other end has accepted the tunnel. */
  onAccepted: (() => void) | null
}

/**
 * Connects two brokers through a third when the link between them is down (ADR 40). The two run their usual
 * handshake and protocol over a tunnel, so no other code has to handle a partial network partition. Tunnels
 * use only direct connections, so they cannot form a loop.
 */
export class Relays {
  readonly #host: RelayHost
  readonly #tunnels = new Map<string, OpenTunnel>()

  constructor(host: RelayHost) {
    this.#host = host
  }

  /** Opens a connection to `node` through `relay`. Rejects if either is unreachable, or after `timeoutMs`. */
  connect(relay: number, node: number, channel: PeerChannel, timeoutMs: number): Promise<NetworkConnection> {
    const { environment, nodeId } = this.#host
    const pair = this.#host.relayPairOf(relay)
    const failure = (): Error => new Error(`broker ${node} is not reachable through broker ${relay}`)
    if (pair === null) return Promise.reject(failure())
    return new Promise((resolve, reject) => {
      const id = Math.floor(environment.random() * TUNNEL_ID_MAX)
      const request: Envelope = { source: nodeId!, target: node, id, channel, step: 'open', position: 0 }
      const timer = environment.setTimer(timeoutMs, () => entry.tunnel.destroy())
      const entry = this.#createTunnel(pair, request, () => {
        timer.cancel()
        if (entry.onAccepted !== null) reject(failure())
      })
      entry.onAccepted = () => {
        timer.cancel()
        resolve(entry.tunnel)
      }
      if (!send(pair, request)) entry.tunnel.destroy()
    })
  }

  /**
   * Handles a `relayed` frame that arrived over `pair`: forwards it, or passes it to its tunnel. @throws
   * FrameError
   */
  handleFrame(pair: ConnectionPair, { fields, bytes, release }: Frame): void {
    const envelope = decodeEnvelope(fields)
    const { source, target, step } = envelope
    const isHandled =
      target === this.#host.nodeId
        ? this.#receive(pair, envelope, bytes)
        : source === pair.node && send(this.#host.relayPairOf(target), envelope, bytes, release)
    if (!isHandled && step !== 'close') send(pair, replyTo(envelope, 'close'))
  }

  /**
   * Handles a tunnel message addressed to this broker. Returns false if the tunnel is unknown and the message
   * does not open it.
   */
  #receive(pair: ConnectionPair, envelope: Envelope, bytes: Buffer): boolean {
    const { source, id, step, position } = envelope
    const entry = this.#tunnels.get(keyOf(pair.node, source, id))
    if (entry === undefined) {
      if (step !== 'open' || !send(pair, replyTo(envelope, 'ack'))) return false
      this.#host.accept(this.#createTunnel(pair, replyTo(envelope, 'ack'), () => {}).tunnel)
    } else if (step === 'data') entry.tunnel.receive(position, bytes)
    else if (step === 'ack') {
      entry.onAccepted?.()
      entry.onAccepted = null
      entry.tunnel.acknowledge(position)
    } else entry.tunnel.abort(null)
    return true
  }

  /**
   * Creates the local end of an inter-broker connection that a third broker relays. `outgoing` is the header
   * of its frames. The tunnel is aborted when `pair`, the link to the relay, closes.
   */
  #createTunnel(pair: ConnectionPair, outgoing: Envelope, onEnd: () => void): OpenTunnel {
    const { target: node, id, channel } = outgoing
    const key = keyOf(pair.node, node, id)
    const unsubscribe = pair.requests!.onClose(() =>
      tunnel.abort(new Error(`lost the connection to the relay, broker ${pair.node}`)),
    )
    const tunnel = new Tunnel({
      environment: this.#host.environment,
      node,
      relay: pair.node,
      channel,
      send: (step, position, bytes) => send(pair, { ...outgoing, step, position }, bytes),
      onEnded: () => {
        this.#tunnels.delete(key)
        unsubscribe()
        onEnd()
      },
    })
    const entry = { tunnel, onAccepted: null }
    this.#tunnels.set(key, entry)
    return entry
  }
}

function keyOf(relay: number, node: number, id: number): string {
  return `${relay} ${node} ${id}`
}

function replyTo(envelope: Envelope, step: TunnelStep): Envelope {
  return { ...envelope, source: envelope.target, target: envelope.source, step, position: 0 }
}

/**
 * Sends a tunnel message on the tunnel's own channel, so that bulk data does not delay votes. `open` and
 * `ack` always use the control channel, so they never wait behind data.
 */
function send(
  pair: ConnectionPair | null,
  { source, target, id, channel, step, position }: Envelope,
  bytes: Buffer | null = null,
  onReleased: (() => void) | null = null,
): boolean {
  const carrier = step === 'open' || step === 'ack' ? 'control' : channel
  const fields = [source, target, id, channel, step, position]
  return pair?.sendRelayed(carrier, fields, bytes === null ? [] : [bytes], onReleased) ?? false
}

function decodeEnvelope([source, target, id, channel, name, position]: readonly unknown[]): Envelope {
  const step = TUNNEL_STEPS.find((candidate) => candidate === name)
  const isAddressed = isIntegerAtLeast(source, 0) && isIntegerAtLeast(target, 0) && isIntegerAtLeast(id, 0)
  const isChannel = channel === 'control' || channel === 'data'
  if (!isAddressed || !isChannel || step === undefined || !isIntegerAtLeast(position, 0))
    throw new FrameError('a relayed inter-broker frame is malformed')
  return { source, target, id, channel, step, position }
}
