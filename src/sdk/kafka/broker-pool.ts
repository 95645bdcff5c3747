import type { Environment } from '../../base/environment.ts'
import type { Address } from './address.ts'
import { ConnectionError, TimeoutError } from './client-error.ts'
import type { Connection } from './connection.ts'
import { raceConnections } from './race-connections.ts'

/**
 * Selects one of several connections to the same broker. A broker responds in order on each connection, so
 * long-running requests such as Fetch and JoinGroup use separate connections to avoid head-of-line blocking.
 */
export type ConnectionChannel = 'main' | 'produce' | 'fetch' | `fetch:${number}` | `group:${string}`

/** Opens a connection that is ready for requests. Rejects with a `ClientError` on failure. */
type OpenConnection = (address: Address) => Promise<Connection>

/**
 * A pool of lazily opened broker connections, with at most one connection per broker and `ConnectionChannel`.
 */
export class BrokerPool {
  readonly #open: OpenConnection
  readonly #bootstrap: readonly Address[]
  readonly #environment: Environment
  readonly #addresses = new Map<number, Address>()
  readonly #connections = new Map<string, Promise<Connection>>()
  #bootstrapConnection: Promise<Connection> | null = null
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
        {
          sent: false,
        },
      )
    const key = `${nodeId}/${channel}`
    let opening = this.#connections.get(key)
    if (opening === undefined) {
      opening = this.#openAdvertised(nodeId, address)
      this.#connections.set(key, opening)
      this.#evictOnClose(opening, () => {
        if (this.#connections.get(key) === opening) this.#connections.delete(key)
      })
    }
    return opening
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
    if (this.#bootstrapConnection === null) {
      const opening = this.#openBootstrap()
      this.#bootstrapConnection = opening
      this.#evictOnClose(opening, () => {
        if (this.#bootstrapConnection === opening) this.#bootstrapConnection = null
      })
    }
    return this.#bootstrapConnection
  }

  /** Closes all connections and prevents new ones. */
  close(): void {
    this.#isClosed = true
    if (this.#bootstrapConnection !== null) closeWhenOpen(this.#bootstrapConnection)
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
      return await this.#openUnlessClosed(address)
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

  async #openUnlessClosed(address: Address): Promise<Connection> {
    if (this.#isClosed) throw new ConnectionError(address, 'the client is closed', { sent: false })
    const connection = await this.#open(address)
    if (this.#isClosed) connection.close()
    return connection
  }

  #evictOnClose(opening: Promise<Connection>, evict: () => void): void {
    opening.then((connection) => connection.onClose(evict), evict)
  }

  #drop(key: string, connection: Promise<Connection>): void {
    this.#connections.delete(key)
    closeWhenOpen(connection)
  }
}

function closeWhenOpen(opening: Promise<Connection>): void {
  opening.then(
    (connection) => connection.close(),
    () => {},
  )
}
