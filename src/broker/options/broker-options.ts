import { messageOf } from '../../base/errors.ts'
import { type OptionDefinition, OptionsError, parseOption, unknownOptionMessage } from '../../base/options.ts'
import { toBaseUnit } from '../../base/units.ts'
import { BROKER_LIST_OPTIONS } from '../../model/broker/broker-state.ts'
import {
  type BrokerOptionName,
  type BrokerOptionValues,
  brokerOptions,
  isBrokerOption,
} from './broker-option-table.ts'
import { GroupConfigValues } from './group-settings.ts'
import {
  formatHostAndPort,
  type HostAndPort,
  parseHostAndPort,
  parseListenerAddress,
  validateHostAndPort,
} from './host-and-port.ts'
import {
  LISTENER_PREFIX,
  ListenerOptionValues,
  optionNamesLike,
  parseListenerOptionName,
} from './listener-options.ts'
import {
  isWildcard,
  type ListenerOptions,
  NON_KAFKA_LISTENERS,
  type NonKafkaListener,
  parseListeners,
  parseProtocolMap,
  type SecurityProtocol,
} from './listeners.ts'
import type { SeedOption } from './peer-options.ts'
import { validateTopicDefaults } from './topic-config.ts'

/** The memory limit for in-flight requests if queued.max.request.bytes is -1. */
const REQUEST_MEMORY_BYTES = 256 * 1024 * 1024

/** The broker's static configuration: validated at startup, completed with defaults, and immutable. */
export class BrokerOptions {
  /**
   * The Kafka listeners to open: those in the `listeners` option, except the ones in
   * controller.listener.names.
   */
  readonly listeners: readonly ListenerOptions[]
  readonly #values: BrokerOptionValues
  readonly #texts: ReadonlyMap<string, string>
  readonly #advertised: ReadonlyMap<string, ListenerOptions>
  readonly #protocols: ReadonlyMap<string, SecurityProtocol>

  private constructor(texts: ReadonlyMap<string, string>, values: BrokerOptionValues, errors: string[]) {
    this.#texts = texts
    this.#values = values
    const controllerListeners = new Set(
      (values['controller.listener.names'] ?? []).map((name) => name.toUpperCase()),
    )
    const brokerListeners = (option: 'listeners' | 'advertised.listeners') =>
      parseListeners(option, values[option] ?? [], errors).filter(
        ({ name }) => !controllerListeners.has(name),
      )
    this.listeners = brokerListeners('listeners')
    const advertised = brokerListeners('advertised.listeners')
    this.#advertised = new Map(advertised.map((listener) => [listener.name, listener]))
    const protocolMapOption = 'listener.security.protocol.map'
    this.#protocols = parseProtocolMap(protocolMapOption, values[protocolMapOption], errors)
    this.#validate(errors)
  }

  /**
   * Parses and validates option values, provided as text by option name.
   * @throws OptionsError listing the unknown, invalid or conflicting options.
   */
  static from(settings: Readonly<Record<string, string>> | ReadonlyMap<string, string>): BrokerOptions {
    const texts = new Map(settings instanceof Map ? settings : Object.entries(settings))
    const errors: string[] = []
    for (const [name, text] of texts)
      try {
        texts.set(name, toBaseUnit(name, text))
      } catch (error) {
        errors.push(messageOf(error))
        texts.delete(name)
      }
    for (const [name, text] of texts) {
      if (isBrokerOption(name)) continue
      const option = parseListenerOptionName(name)
      const parsed = option === null ? null : parseOption(name, brokerOptions[option], text)
      if (parsed === null) errors.push(unknownOptionMessage(name, optionNamesLike(name)))
      else if ('error' in parsed) errors.push(parsed.error)
    }
    const values: Record<string, unknown> = {}
    for (const [name, definition] of Object.entries<OptionDefinition>(brokerOptions)) {
      const text = texts.get(name) ?? definition.default
      const parsed = text === null ? { value: null } : parseOption(name, definition, text)
      if ('error' in parsed) errors.push(parsed.error)
      else values[name] = parsed.value
    }
    if (errors.length > 0) throw new OptionsError(errors)
    const options = new BrokerOptions(texts, values as BrokerOptionValues, errors)
    if (errors.length > 0) throw new OptionsError(errors)
    return options
  }

  /** Returns an option's configured value, or its default if it is not set. */
  get<Name extends BrokerOptionName>(name: Name): BrokerOptionValues[Name] {
    return this.#values[name]
  }

  /**
   * Returns an option's text as configured, or null if the default applies.
   *
   * node.id and broker.id are aliases. As in Kafka, broker.id always reports the broker's ID. node.id counts
   * as configured if broker.id is set to a value other than -1.
   */
  configuredText(name: string): string | null {
    if (name === 'broker.id') return String(this.nodeId)
    const text = this.#texts.get(name)
    if (text !== undefined) return text
    if (name === 'node.id' && this.get('broker.id') >= 0) return String(this.nodeId)
    return null
  }

  /** The text of each option that is set, by name. It includes `listener.name.*` overrides and secrets. */
  get configured(): ReadonlyMap<string, string> {
    return this.#texts
  }

  get nodeId(): number {
    const brokerId = this.get('broker.id')
    return this.#texts.has('node.id') || brokerId < 0 ? this.get('node.id') : brokerId
  }

  /** The number of broker processes on this host. The supervisor replaces `auto` before it starts them. */
  get processCount(): number {
    return Number(this.get('processes')) || 1
  }

  get dataDirectory(): string {
    return this.get('log.dirs')?.[0] ?? this.get('log.dir')[0]!
  }

  /**
   * The memory limit for in-flight requests. It is at least socket.request.max.bytes, so the largest request
   * always fits.
   */
  get requestMemoryBytes(): number {
    const bytes = this.get('queued.max.request.bytes')
    return Math.max(bytes < 0 ? REQUEST_MEMORY_BYTES : bytes, this.get('socket.request.max.bytes'))
  }

  /**
   * Returns the option values for a Kafka or non-Kafka listener, including its overrides and those for the
   * SASL `mechanism`, if any.
   */
  forListener(name: string, mechanism: string | null = null): ListenerOptionValues {
    return new ListenerOptionValues(this.#texts, this.#values, name, mechanism)
  }

  /** Returns a listener's security protocol. Non-Kafka listeners default to PLAINTEXT. */
  protocolOf(name: NonKafkaListener | (string & {})): SecurityProtocol {
    return this.#protocols.get(name) ?? 'PLAINTEXT'
  }

  /**
   * Returns whether a listener's clients must authenticate, with SASL credentials, a TLS client
   * certificate or a webhook portal link.
   */
  requiresAuthentication(name: string): boolean {
    if (name === 'PORTAL') return true
    const protocol = this.protocolOf(name)
    if (protocol === 'PLAINTEXT') return false
    return protocol !== 'SSL' || this.forListener(name).get('ssl.client.auth') === 'required'
  }

  /** The percentages of free disk space below which the broker treats space as low and as critical. */
  get diskSpaceLimits(): { readonly lowPercent: number; readonly criticalPercent: number } {
    return {
      lowPercent: this.get('log.free.low.percent'),
      criticalPercent: this.get('log.free.critical.percent'),
    }
  }

  /** The address of the HTTP listener, or null if it is disabled. */
  get httpListener(): HostAndPort | null {
    return parseListenerAddress(this.get('http.listener'))
  }

  /** The address of the gRPC listener for Envoy's rate limit service, or null if it is disabled. */
  get rlsListener(): HostAndPort | null {
    return parseListenerAddress(this.get('rls.listener'))
  }

  /** The address of the Redis protocol (RESP) listener, or null if it is disabled. */
  get respListener(): HostAndPort | null {
    return parseListenerAddress(this.get('resp.listener'))
  }

  /** The address of the webhook portal's listener, or null if it is disabled. */
  get portalListener(): HostAndPort | null {
    return parseListenerAddress(this.get('webhook.portal.listener'))
  }

  /**
   * Returns the base URL of webhook portal links, without a final slash, or null if there is no portal.
   * @param port the port that the portal's listener is bound to, if it is open
   */
  portalUrl(port = this.portalListener?.port): string | null {
    const configured = this.get('webhook.portal.url')
    if (configured !== null) return new URL(configured).href.replace(/\/+$/, '')
    const host = this.portalListener?.host
    if (host === undefined || !port) return null
    const scheme = this.protocolOf('PORTAL').endsWith('SSL') ? 'https' : 'http'
    return `${scheme}://${formatHostAndPort({ host: isWildcard(host) ? '127.0.0.1' : host, port })}`
  }

  /** The bind address for connections from other brokers, or null on a standalone broker. */
  get peerListener(): HostAndPort | null {
    return parseListenerAddress(this.get('peer.listener'))
  }

  /** The option that names other brokers of the cluster, or `none`. */
  get seedOption(): SeedOption {
    if (this.get('peer.initial.brokers') !== null) return 'peer.initial.brokers'
    return this.get('peer.join') === null ? 'none' : 'peer.join'
  }

  /** The bind address of each non-Kafka listener, or null if it is disabled. */
  get nonKafkaListeners(): Readonly<Record<NonKafkaListener, HostAndPort | null>> {
    return {
      HTTP: this.httpListener,
      RESP: this.respListener,
      RLS: this.rlsListener,
      PORTAL: this.portalListener,
      PEER: this.peerListener,
    }
  }

  /** Whether other brokers must present a secret or a certificate. */
  get isPeerPortAuthenticated(): boolean {
    return this.get('peer.secret') !== null || this.protocolOf('PEER').endsWith('SSL')
  }

  /**
   * The host names by which clients may address this broker: those of its listeners, and
   * `http.allowed.hosts`.
   */
  get hostNames(): readonly string[] {
    const peer = parseListenerAddress(this.get('peer.advertised.listener'))
    const nonKafkaListeners = [...Object.values(this.nonKafkaListeners), peer]
    const hosts = [...this.listeners, ...this.#advertised.values(), ...nonKafkaListeners].map(
      (address) => address?.host ?? '',
    )
    const httpUrl = this.get('http.advertised.url')
    if (httpUrl !== null) hosts.push(new URL(httpUrl).hostname)
    return [...hosts.filter((host) => !isWildcard(host)), ...(this.get('http.allowed.hosts') ?? [])]
  }

  /** Returns these options with the broker ID replaced by `nodeId`. */
  withNodeId(nodeId: number): BrokerOptions {
    if (nodeId === this.nodeId) return this
    const texts = new Map(this.#texts)
    texts.delete('broker.id')
    return BrokerOptions.from(texts.set('node.id', String(nodeId)))
  }

  /**
   * Returns the address to advertise to a listener's clients: the entry in advertised.listeners, or else the
   * bind address. For a wildcard bind address, returns the local address that the client connected to.
   */
  advertisedAddress(
    listenerName: string,
    connection: { readonly localHost: string; readonly localPort: number },
  ): { readonly host: string; readonly port: number } {
    const advertised = this.#advertised.get(listenerName)
    if (advertised !== undefined)
      return { host: advertised.host, port: advertised.port === 0 ? connection.localPort : advertised.port }
    const bound = this.listeners.find((listener) => listener.name === listenerName)
    const host = bound === undefined || isWildcard(bound.host) ? connection.localHost : bound.host
    return { host, port: connection.localPort }
  }

  get raftTimeouts() {
    return {
      heartbeatIntervalMs: this.get('raft.heartbeat.interval.ms'),
      electionTimeoutMs: this.get('raft.election.timeout.ms'),
    }
  }

  /** Extends a wait that outlasts an election with the default timeout, so that it also does with a longer one. */
  outlastingElection(ms: number): number {
    const defaultMs = Number(brokerOptions['raft.election.timeout.ms'].default)
    return ms * Math.max(1, this.get('raft.election.timeout.ms') / defaultMs)
  }

  #validateListenerPrefixes(errors: string[]): void {
    // Brokers can share a file, so the protocol map may also name the listeners of others.
    const known = [
      ...this.#protocols.keys(),
      ...(this.get('controller.listener.names') ?? []),
      ...NON_KAFKA_LISTENERS,
    ].map((name) => name.toLowerCase())
    for (const name of this.#texts.keys()) {
      const listener = LISTENER_PREFIX.exec(name)?.[1]
      if (listener !== undefined && !known.includes(listener))
        errors.push(
          `Unknown configuration ${name}; replace ${listener} with the lower-case name of a listener: ${known.join(', ')}`,
        )
    }
  }

  #validate(errors: string[]): void {
    this.#validateListenerPrefixes(errors)
    if (this.listeners.length === 0)
      errors.push('listeners: at least one listener is required, such as PLAINTEXT://127.0.0.1:9092')
    for (const { name } of this.listeners) {
      if (NON_KAFKA_LISTENERS.some((reserved) => reserved === name))
        errors.push(`listeners: the name ${name} is reserved for a non-Kafka listener; choose another name`)
      else if (!this.#protocols.has(name))
        errors.push(
          `listeners: listener.security.protocol.map has no protocol for ${name}; add an entry such as ${name}:SASL_SSL`,
        )
    }
    for (const { name, host } of this.#advertised.values()) {
      if (isWildcard(host))
        errors.push(
          `advertised.listeners: ${name} needs a host that clients can reach, not a wildcard address`,
        )
      if (!this.listeners.some((listener) => listener.name === name))
        errors.push(`advertised.listeners: ${name} is not defined in listeners`)
    }
    const directories = this.get('log.dirs') ?? this.get('log.dir')
    if (directories.length !== 1)
      errors.push(`log.dirs: exactly one data directory is supported, but ${directories.length} were given`)
    const brokerId = this.get('broker.id')
    if (this.#texts.has('node.id') && brokerId >= 0 && brokerId !== this.get('node.id'))
      errors.push(
        `broker.id (${brokerId}) and node.id (${this.get('node.id')}) must be equal; set only node.id`,
      )
    if (this.get('group.min.session.timeout.ms') > this.get('group.max.session.timeout.ms'))
      errors.push('group.min.session.timeout.ms must not exceed group.max.session.timeout.ms')
    for (const name of BROKER_LIST_OPTIONS)
      if (this.#texts.has(name))
        errors.push(
          `${name}: this cluster-wide config cannot be set at startup; see \`millrace broker --help\` for the commands that set it`,
        )
    this.#validatePeers(errors)
    const groupError = new GroupConfigValues(new Map(), this).validate()
    if (groupError !== null) errors.push(groupError)
    const topicError = validateTopicDefaults(this)
    if (topicError !== null) errors.push(topicError)
    if (this.get('default.replication.factor') < 1)
      errors.push('default.replication.factor must be at least 1')
  }

  #validatePeers(errors: string[]): void {
    const { heartbeatIntervalMs, electionTimeoutMs } = this.raftTimeouts
    if (electionTimeoutMs < 5 * heartbeatIntervalMs)
      errors.push(
        `raft.election.timeout.ms (${electionTimeoutMs}) must be at least five times raft.heartbeat.interval.ms (${heartbeatIntervalMs}), or a few late heartbeats start an election`,
      )
    for (const name of ['peer.join', 'peer.initial.brokers'] as const) {
      const addresses = this.get(name)
      if (addresses === null) continue
      for (const address of addresses) {
        const error = validateHostAndPort(address)
        if (error !== null) errors.push(`${name}: ${address}: ${error}`)
      }
      if (this.peerListener === null)
        errors.push(`${name}: requires peer.listener, the address that other brokers connect to`)
    }
    const advertised = this.get('peer.advertised.listener')
    if (advertised !== null && isWildcard(parseHostAndPort(advertised).host))
      errors.push(
        'peer.advertised.listener: needs a host that other brokers can reach, not a wildcard address',
      )
    if (this.get('peer.join') !== null && this.get('peer.initial.brokers') !== null)
      errors.push(
        'peer.join and peer.initial.brokers cannot both be set: use the first to join a cluster, or the second to create one',
      )
  }
}
