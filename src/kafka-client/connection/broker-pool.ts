import { getOrCreate } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { ConnectionError, TimeoutError } from '../client-error.ts'
import type { Address } from './address.ts'
import type { Connection } from './connection.ts'

/**
 * Selects one of several connections to the same broker. A broker responds in order on each connection, so
 * long-running requests such as Fetch and JoinGroup use separate connections to avoid head-of-line blocking.
 */
export type ConnectionChannel =
  | 'main'
  | 'produce'
  | 'fetch'
  | `fetch:${number}`
  | `${'group' | 'share'}:${string}`

/** Opens a connection that is ready for requests. Rejects with a `ClientError` on failure. */
type OpenConnection = (address: Address, nodeId?: number) => Promise<Connection>

/**
 * A pool of lazily opened broker connections, with at most one connection per broker and `ConnectionChannel`.
 */
export class BrokerPool {
  readonly #open: OpenConnection
  readonly #bootstrap: readonly Address[]
  readonly #environment: Environment
  readonly #addresses = new Map<number, Address>()
  readonly #connections = new Map<string, Promise<Connection>>()
  /** The index in `nodeIds` of the broker that `anyConnection` tries first. */
  #firstIndex = 0
  #lastFirstIndex = 0
  #isClosed = false

  constructor(bootstrap: readonly Address[], environment: Environment, open: OpenConnection) {
    this.#bootstrap = bootstrap
    this.#environment = environment
    this.#open = open
  }

  /** The IDs of the brokers in the latest metadata. */
  get nodeIds(): readonly number[] {
    return [...this.#addresses.keys()]
  }

  /**
   * Updates the broker list from a Metadata response. Closes connections to brokers that were removed or
   * changed address.
   */
  update(brokers: readonly { nodeId: number; host: string; port: number }[]): void {
    const staleIds = new Set(this.#addresses.keys())
    for (const { nodeId, host, port } of brokers) {
      const previous = this.#addresses.get(nodeId)
      if (previous?.host === host && previous.port === port) staleIds.delete(nodeId)
      this.#addresses.set(nodeId, { host, port })
    }
    for (const nodeId of staleIds) {
      if (!brokers.some((broker) => broker.nodeId === nodeId)) this.#addresses.delete(nodeId)
      for (const [key, connection] of this.#connections)
        if (key.startsWith(`${nodeId}/`)) this.#drop(key, connection)
    }
  }

  /**
   * Returns a connection to a broker, opening it if needed.
   * @throws ConnectionError if the broker is unreachable or not in the metadata
   */
  async connection(nodeId: number, channel: ConnectionChannel = 'main'): Promise<Connection> {
    const address = this.#addresses.get(nodeId)
    if (address === undefined)
      throw new ConnectionError(
        { host: `broker ${nodeId}`, port: 0 },
        'this broker id is not in the cluster metadata',
        { sent: false },
      )
    return this.#pooled(`${nodeId}/${channel}`, () => this.#openAdvertised(nodeId, address))
  }

  /**
   * Returns a connection to any reachable broker. Tries the brokers in the metadata first, then the bootstrap
   * addresses.
   */
  anyConnection(): Promise<Connection> {
    const { nodeIds } = this
    const first = this.#firstIndex
    this.#lastFirstIndex = first
    const attempts = nodeIds.map(
      (_, index) => () => this.connection(nodeIds[(first + index) % nodeIds.length]!),
    )
    return raceConnections([...attempts, () => this.bootstrapConnection()], this.#environment)
  }

  /**
   * Makes `anyConnection` prefer the next broker. A broker that is partitioned from its cluster still
   * responds, but with stale metadata.
   */
  rotate(): void {
    this.#firstIndex = this.#lastFirstIndex + 1
  }

  /**
   * Returns a connection to the first bootstrap address that responds, or rejects with the last error. It is
   * cached separately from the connections by broker ID, because a bootstrap address may differ from the
   * advertised one.
   */
  bootstrapConnection(): Promise<Connection> {
    return this.#pooled('bootstrap', () => this.#openBootstrap())
  }

  /** Closes all connections and prevents new ones. */
  close(): void {
    this.#isClosed = true
    for (const [key, connection] of this.#connections) this.#drop(key, connection)
  }

  #openBootstrap(): Promise<Connection> {
    const attempts = this.#bootstrap.map((address) => () => this.#openUnlessClosed(address))
    return raceConnections(attempts, this.#environment, (connection) => connection.close())
  }

  /**
   * Connects to a broker's advertised address. If the address is unreachable, the error points to
   * `advertised.listeners`.
   */
  async #openAdvertised(nodeId: number, address: Address): Promise<Connection> {
    try {
      return await this.#openUnlessClosed(address, nodeId)
    } catch (error) {
      // The caller's request was not sent, so even a change is safe to retry on another broker.
      if (error instanceof TimeoutError)
        throw new ConnectionError(address, 'the broker accepted the connection but did not respond', {
          sent: false,
          cause: error,
        })
      const isBootstrapAddress = this.#bootstrap.some(
        ({ host, port }) => host === address.host && port === address.port,
      )
      if (!(error instanceof ConnectionError) || error.sent || isBootstrapAddress || this.#isClosed)
        throw error
      throw new ConnectionError(
        address,
        `${error.reason} (broker ${nodeId} advertises this address; check its advertised.listeners)`,
        { sent: false, cause: error.cause },
      )
    }
  }

  async #openUnlessClosed(address: Address, nodeId?: number): Promise<Connection> {
    if (this.#isClosed) throw new ConnectionError(address, 'the client is closed', { sent: false })
    const connection = await this.#open(address, nodeId)
    if (this.#isClosed) connection.close()
    return connection
  }

  /** Returns the connection for `key`, and opens it if needed. A closed connection leaves the pool. */
  #pooled(key: string, open: () => Promise<Connection>): Promise<Connection> {
    return getOrCreate(this.#connections, key, () => {
      const opening = open()
      const evict = (): void => {
        if (this.#connections.get(key) === opening) this.#connections.delete(key)
      }
      opening.then((connection) => connection.onClose(evict), evict)
      return opening
    })
  }

  #drop(key: string, connection: Promise<Connection>): void {
    this.#connections.delete(key)
    connection.then(
      (opened) => opened.close(),
      () => {},
    )
  }
}

/**
 * The delay before the next broker is tried in parallel, because a hung broker accepts connections but never
 * responds.
 */
const HEAD_START_MS = 2000

/**
 * Starts staggered connection attempts in order, and resolves to the first that succeeds. Connections that
 * succeed later are passed to `onUnused`. Rejects with the last error if all fail, or immediately on any
 * error other than `ConnectionError`.
 */
function raceConnections(
  attempts: readonly (() => Promise<Connection>)[],
  environment: Environment,
  onUnused: (connection: Connection) => void = () => {},
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    let startedCount = 0
    let failedCount = 0
    let isSettled = false
    const tryNext = (): void => {
      const attempt = attempts[startedCount]
      if (attempt === undefined || isSettled) return
      startedCount++
      const timer = environment.setTimer(HEAD_START_MS, tryNext)
      attempt().then(
        (connection) => {
          timer.cancel()
          if (isSettled) onUnused(connection)
          isSettled = true
          resolve(connection)
        },
        (error: unknown) => {
          timer.cancel()
          failedCount++
          isSettled ||= failedCount === attempts.length || !(error instanceof ConnectionError)
          if (isSettled) reject(error)
          else tryNext()
        },
      )
    }
    tryNext()
  })
}
