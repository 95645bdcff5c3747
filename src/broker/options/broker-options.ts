import { DUTY_OPTIONS } from '../../base/broker-duty.ts'
import { type OptionDefinition, OptionsError, parseOption, unknownName } from '../../base/options.ts'
import {
  type BrokerOptionName,
  type BrokerOptionValues,
  brokerOptions,
  isBrokerOption,
} from './broker-option-table.ts'
import { type HostAndPort, hostAndPortFault, hostAndPortOf, listenerOf } from './host-and-port.ts'
import { ListenerValues, listenerOptionOf } from './listener-options.ts'
import {
  isWildcard,
  type ListenerOptions,
  OWN_LISTENERS,
  type OwnListener,
  parseListeners,
  parseProtocolMap,
  type SecurityProtocol,
} from './listeners.ts'
import { topicDefaultsFault } from './topic-config.ts'

/** Bound of the memory of requests in flight when queued.max.request.bytes is -1. */
const REQUEST_MEMORY_BYTES = 256 * 1024 * 1024

/** The settings that the broker was started with: checked, complete, never changed. */
export class BrokerOptions {
  /** The listeners that are opened: all of `listeners` but those of controller.listener.names. */
  readonly listeners: readonly ListenerOptions[]
  readonly #values: BrokerOptionValues
  readonly #texts: ReadonlyMap<string, string>
  readonly #advertised: ReadonlyMap<string, ListenerOptions>
  readonly #protocols: ReadonlyMap<string, SecurityProtocol>

  private constructor(texts: ReadonlyMap<string, string>, values: BrokerOptionValues, faults: string[]) {
    this.#texts = texts
    this.#values = values
    const apart = new Set((values['controller.listener.names'] ?? []).map((name) => name.toUpperCase()))
    const mine = (listener: ListenerOptions): boolean => !apart.has(listener.name)
    this.listeners = parseListeners('listeners', values['listeners'].join(','), faults).filter(mine)
    const advertised = parseListeners(
      'advertised.listeners',
      (values['advertised.listeners'] ?? []).join(','),
      faults,
    ).filter(mine)
    this.#advertised = new Map(advertised.map((listener) => [listener.name, listener]))
    const protocols = 'listener.security.protocol.map'
    this.#protocols = parseProtocolMap(protocols, values[protocols], faults)
    this.#check(faults)
  }

  /** Takes settings by name, as text. Throws an OptionsError that names everything that is wrong with them. */
  static from(settings: Readonly<Record<string, string>> | ReadonlyMap<string, string>): BrokerOptions {
    const texts = new Map(settings instanceof Map ? settings : Object.entries(settings))
    const faults: string[] = []
    for (const [name, text] of texts) {
      if (isBrokerOption(name)) continue
      const option = listenerOptionOf(name)?.option
      const parsed = option === undefined ? null : parseOption(name, brokerOptions[option], text)
      if (parsed === null) faults.push(unknownName(name, Object.keys(brokerOptions)))
      else if ('fault' in parsed) faults.push(parsed.fault)
    }
    const values: Record<string, unknown> = {}
    for (const [name, definition] of Object.entries<OptionDefinition>(brokerOptions)) {
      const text = texts.get(name) ?? definition.default
      const parsed = text === null ? { value: null } : parseOption(name, definition, text)
      if ('fault' in parsed) faults.push(parsed.fault)
      else values[name] = parsed.value
    }
    if (faults.length > 0) throw new OptionsError(faults)
    const options = new BrokerOptions(texts, values as BrokerOptionValues, faults)
    if (faults.length > 0) throw new OptionsError(faults)
    return options
  }

  /** The value of an option: as set, else its default. */
  get<Name extends BrokerOptionName>(name: Name): BrokerOptionValues[Name] {
    return this.#values[name]
  }

  /**
   * The text of an option as it was set; null when the default is used. node.id and broker.id are one setting: as in
   * Kafka broker.id is given the broker's number, whoever set it, and it is none that sets node.id while it is -1.
   */
  setText(name: string): string | null {
    if (name === 'broker.id') return String(this.nodeId)
    const text = this.#texts.get(name)
    if (text !== undefined) return text
    if (name === 'node.id' && this.get('broker.id') >= 0) return String(this.nodeId)
    return null
  }

  get nodeId(): number {
    const brokerId = this.get('broker.id')
    return this.#texts.has('node.id') || brokerId < 0 ? this.get('node.id') : brokerId
  }

  get dataDirectory(): string {
    return this.get('log.dirs')?.[0] ?? this.get('log.dir')[0]!
  }

  /** Bytes of requests that may be in memory at once: never less than one of the largest size. */
  get requestMemoryBytes(): number {
    const bytes = this.get('queued.max.request.bytes')
    return Math.max(bytes < 0 ? REQUEST_MEMORY_BYTES : bytes, this.get('socket.request.max.bytes'))
  }

  /** The options of one listener, of Kafka's or our own, and there perhaps of one SASL mechanism. */
  ofListener(name: string, mechanism: string | null = null): ListenerValues {
    return new ListenerValues(this.#texts, this.#values, name, mechanism)
  }

  /** The security protocol of a listener. One of our own is open where nobody has said otherwise. */
  protocolOf(name: OwnListener | (string & {})): SecurityProtocol {
    return this.#protocols.get(name) ?? 'PLAINTEXT'
  }

  /** Whether the clients of a listener have to show who they are: by a user, or by a certificate. */
  asksWho(name: string): boolean {
    const protocol = this.protocolOf(name)
    if (protocol === 'PLAINTEXT') return false
    return protocol !== 'SSL' || this.ofListener(name).get('ssl.client.auth') === 'required'
  }

  /** The free room on the disk below which something is done about it. */
  get roomLimits(): { readonly lowPercent: number; readonly scarcePercent: number } {
    return {
      lowPercent: this.get('log.free.low.percent'),
      scarcePercent: this.get('log.free.critical.percent'),
    }
  }

  /** The address of the HTTP listener; null: there is none. */
  get httpListener(): HostAndPort | null {
    return listenerOf(this.get('http.listener'))
  }

  /** The address where Envoy asks for rate limits; null: there is none. */
  get rlsListener(): HostAndPort | null {
    return listenerOf(this.get('rls.listener'))
  }

  /** The address where clients of Redis ask for rate limits; null: there is none. */
  get respListener(): HostAndPort | null {
    return listenerOf(this.get('resp.listener'))
  }

  /** The address where other brokers reach this one, as it is to be bound; null: it is alone. */
  get peerListener(): HostAndPort | null {
    return listenerOf(this.get('peer.listener'))
  }

  /** The host names by which clients may address this broker: those of its listeners, and `http.allowed.hosts`. */
  get hostNames(): readonly string[] {
    const peer = listenerOf(this.get('peer.advertised.listener'))
    const others = [this.httpListener, this.rlsListener, this.respListener, this.peerListener, peer]
    const hosts = [...this.listeners, ...this.#advertised.values(), ...others].map((one) => one?.host ?? '')
    return [...hosts.filter((host) => !isWildcard(host)), ...(this.get('http.allowed.hosts') ?? [])]
  }

  /** The same options for a broker that has another number. */
  withNodeId(nodeId: number): BrokerOptions {
    if (nodeId === this.nodeId) return this
    const texts = new Map(this.#texts)
    texts.delete('broker.id')
    return BrokerOptions.from(texts.set('node.id', String(nodeId)))
  }

  /**
   * The address of this broker for clients of a listener: the advertised one, else the bound one, else (for a listener
   * on every interface) the address that the client dialled.
   */
  advertisedAddress(
    listenerName: string,
    dialled: { readonly localHost: string; readonly localPort: number },
  ): { readonly host: string; readonly port: number } {
    const advertised = this.#advertised.get(listenerName)
    if (advertised !== undefined)
      return { host: advertised.host, port: advertised.port === 0 ? dialled.localPort : advertised.port }
    const bound = this.listeners.find((listener) => listener.name === listenerName)
    const host = bound === undefined || isWildcard(bound.host) ? dialled.localHost : bound.host
    return { host, port: dialled.localPort }
  }

  #check(faults: string[]): void {
    if (this.listeners.length === 0)
      faults.push('listeners: at least one listener is required, such as PLAINTEXT://127.0.0.1:9092')
    for (const { name } of this.listeners) {
      if (OWN_LISTENERS.some((own) => own === name))
        faults.push(`listeners: the name ${name} is reserved for a non-Kafka listener; choose another name`)
      else if (!this.#protocols.has(name))
        faults.push(
          `listeners: listener.security.protocol.map has no protocol for ${name}; add an entry such as ${name}:SASL_SSL`,
        )
    }
    for (const { name, host } of this.#advertised.values()) {
      if (isWildcard(host))
        faults.push(
          `advertised.listeners: ${name} needs a host that clients can reach, not a wildcard address`,
        )
      if (!this.listeners.some((listener) => listener.name === name))
        faults.push(`advertised.listeners: ${name} is not defined in listeners`)
    }
    const directories = this.get('log.dirs') ?? this.get('log.dir')
    if (directories.length !== 1)
      faults.push(`log.dirs: exactly one data directory is supported, but ${directories.length} were given`)
    const brokerId = this.get('broker.id')
    if (this.#texts.has('node.id') && brokerId >= 0 && brokerId !== this.get('node.id'))
      faults.push(
        `broker.id (${brokerId}) and node.id (${this.get('node.id')}) must be equal; set only node.id`,
      )
    if (this.get('group.min.session.timeout.ms') > this.get('group.max.session.timeout.ms'))
      faults.push('group.min.session.timeout.ms must not exceed group.max.session.timeout.ms')
    for (const name of Object.keys(DUTY_OPTIONS))
      if (this.#texts.has(name))
        faults.push(
          `${name}: this cluster-wide config cannot be set at startup; see \`millrace broker --help\` for the commands that set it`,
        )
    this.#checkPeers(faults)
    const topicFault = topicDefaultsFault(this)
    if (topicFault !== null) faults.push(topicFault)
    if (this.get('default.replication.factor') < 1)
      faults.push('default.replication.factor must be at least 1')
  }

  #checkPeers(faults: string[]): void {
    for (const name of ['peer.join', 'peer.initial.brokers'] as const) {
      const addresses = this.get(name)
      if (addresses === null) continue
      for (const address of addresses) {
        const fault = hostAndPortFault(address)
        if (fault !== null) faults.push(`${name}: ${address}: ${fault}`)
      }
      if (this.peerListener === null)
        faults.push(`${name}: requires peer.listener, the address that other brokers connect to`)
    }
    const advertised = this.get('peer.advertised.listener')
    if (advertised !== null && isWildcard(hostAndPortOf(advertised).host))
      faults.push(
        'peer.advertised.listener: needs a host that other brokers can reach, not a wildcard address',
      )
    if (this.get('peer.join') !== null && this.get('peer.initial.brokers') !== null)
      faults.push(
        'peer.join and peer.initial.brokers cannot both be set: use the first to join a cluster, or the second to create one',
      )
  }
}
