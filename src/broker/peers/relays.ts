import type { Environment } from '../../base/environment.ts'
import type { Wire } from '../../base/network.ts'
import { isWhole } from './fields.ts'
import { type Frame, FrameError } from './frame.ts'
import type { PairChannel, PeerPair } from './peer-pair.ts'
import { TUNNEL_STEPS, Tunnel, type TunnelStep } from './tunnel.ts'

/** The feature in the HELLO of a broker that forwards and accepts tunnels. */
export const RELAY_FEATURE = 'relay'

const TUNNEL_ID_MAX = 2 ** 48

/** The control part of a `relayed` frame is [source, target, tunnel id, channel, step, position]. Its bytes are those of a `data` step. */
interface Envelope {
  readonly source: number
  readonly target: number
  readonly id: number
  readonly channel: PairChannel
  readonly step: TunnelStep
  readonly position: number
}

/** The broker that relays run in. */
interface RelayHost {
  readonly environment: Environment
  readonly nodeId: number | null
  /** The open pair of connections to `node`, if it is direct and `node` has RELAY_FEATURE. */
  relayPairOf(node: number): PeerPair | null
  /** Takes a connection that another broker has opened through a relay. */
  accept(wire: Wire): void
}

interface OpenTunnel {
  readonly tunnel: Tunnel
  /** Settles `connect`. null when the other end has accepted the tunnel. */
  accepted: (() => void) | null
}

/**
 * Connects two brokers through a third when the link between them is down (ADR 40). The two run their usual handshake and protocol over
 * a tunnel, so no other code has to handle a partial network partition. Tunnels use only direct connections, so they cannot form a loop.
 */
export class Relays {
  readonly #host: RelayHost
  readonly #tunnels = new Map<string, OpenTunnel>()

  constructor(host: RelayHost) {
    this.#host = host
  }

  /** Opens a connection to `node` through `relay`. Rejects if either is unreachable, or after `timeoutMs`. */
  connect(relay: number, node: number, channel: PairChannel, timeoutMs: number): Promise<Wire> {
    const { environment, nodeId } = this.#host
    const pair = this.#host.relayPairOf(relay)
    const failure = (): Error => new Error(`broker ${node} is not reachable through broker ${relay}`)
    if (pair === null) return Promise.reject(failure())
    return new Promise((resolve, reject) => {
      const id = Math.floor(environment.random() * TUNNEL_ID_MAX)
      const request: Envelope = { source: nodeId!, target: node, id, channel, step: 'open', position: 0 }
      const timer = environment.setTimer(timeoutMs, () => open.tunnel.destroy())
      const open = this.#add(pair, request, () => {
        timer.cancel()
        if (open.accepted !== null) reject(failure())
      })
      open.accepted = () => {
        timer.cancel()
        resolve(open.tunnel)
      }
      if (!send(pair, request)) open.tunnel.destroy()
    })
  }

  /** Handles a `relayed` frame that arrived over `pair`: forwards it, or passes it to its tunnel. @throws FrameError */
  take(pair: PeerPair, { fields, bytes, release }: Frame): void {
    const envelope = envelopeOf(fields)
    const { source, target, step } = envelope
    const isHandled =
      target === this.#host.nodeId
        ? this.#receive(pair, envelope, bytes)
        : source === pair.node && send(this.#host.relayPairOf(target), envelope, bytes, release)
    if (!isHandled && step !== 'close') send(pair, replyTo(envelope, 'close'))
  }

  /** Returns false if the tunnel does not exist. */
  #receive(pair: PeerPair, envelope: Envelope, bytes: Buffer): boolean {
    const { source, id, step, position } = envelope
    const open = this.#tunnels.get(keyOf(pair.node, source, id))
    if (open === undefined) {
      if (step !== 'open' || !send(pair, replyTo(envelope, 'ack'))) return false
      this.#host.accept(this.#add(pair, replyTo(envelope, 'ack'), () => {}).tunnel)
    } else if (step === 'data') open.tunnel.receive(position, bytes)
    else if (step === 'ack') {
      open.accepted?.()
      open.accepted = null
      open.tunnel.acknowledge(position)
    } else open.tunnel.lose(null)
    return true
  }

  /** Creates the local end of a tunnel whose messages are addressed like `outgoing`. It ends with `pair`. */
  #add(pair: PeerPair, outgoing: Envelope, onEnd: () => void): OpenTunnel {
    const { target: node, id, channel } = outgoing
    const key = keyOf(pair.node, node, id)
    const unsubscribe = pair.requests!.onClose(() =>
      tunnel.lose(new Error(`lost the connection to the relay, broker ${pair.node}`)),
    )
    const tunnel = new Tunnel({
      ...{ environment: this.#host.environment, node, relay: pair.node, channel },
      send: (step, position, bytes) => send(pair, { ...outgoing, step, position }, bytes),
      ended: () => {
        this.#tunnels.delete(key)
        unsubscribe()
        onEnd()
      },
    })
    const open = { tunnel, accepted: null }
    this.#tunnels.set(key, open)
    return open
  }
}

function keyOf(relay: number, node: number, id: number): string {
  return `${relay} ${node} ${id}`
}

function replyTo(envelope: Envelope, step: TunnelStep): Envelope {
  return { ...envelope, source: envelope.target, target: envelope.source, step, position: 0 }
}

/** A tunnel's stream uses the channel of the same name, so that bulk data delays no vote. `open` and `ack` never wait behind data. */
function send(
  pair: PeerPair | null,
  { source, target, id, channel, step, position }: Envelope,
  bytes: Buffer | null = null,
  released: (() => void) | null = null,
): boolean {
  const carrier = step === 'open' || step === 'ack' ? 'control' : channel
  const fields = [source, target, id, channel, step, position]
  return pair?.sendRelayed(carrier, fields, bytes === null ? [] : [bytes], released) ?? false
}

function envelopeOf([source, target, id, channel, name, position]: readonly unknown[]): Envelope {
  const step = TUNNEL_STEPS.find((known) => known === name)
  const isAddressed = isWhole(source, 0) && isWhole(target, 0) && isWhole(id, 0)
  const isChannel = channel === 'control' || channel === 'data'
  if (!isAddressed || !isChannel || step === undefined || !isWhole(position, 0))
    throw new FrameError('a relayed inter-broker frame is malformed')
  return { source, target, id, channel, step, position }
}
