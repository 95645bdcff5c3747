import type { LookupAddress } from 'node:dns'
import { createRequire } from 'node:module'
import { isIPv6 } from 'node:net'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { Client, Dispatcher, Pool } from 'undici'
import type { DescriptorBudget } from '../base/descriptor-budget.ts'
import type { Environment } from '../base/environment.ts'
import type { TlsIdentity } from '../base/http-sender.ts'
import type { RoundRobin } from '../base/round-robin.ts'
import { Wakeup } from '../base/timing.ts'
import { type Connector, createConnector, interceptHeads } from './connector.ts'
import type { HttpExchange } from './http-exchange.ts'

/**
 * Loads only the needed modules of undici, which takes 35 ms and 11 MB. The full package blocks the broker
 * for 120 ms and takes 21 MB.
 */
const load = createRequire(import.meta.url)
const UndiciPool = load('undici/lib/dispatcher/pool.js') as typeof Pool
const UndiciClient = load('undici/lib/dispatcher/client.js') as typeof Client

/** The maximum number of concurrent connections per origin. Further requests wait. */
const CONNECTIONS_MAX = 4_096
/** With more open requests, a stalled response keeps its caller waiting, so that the caller's limits apply. */
const LINGERING_MAX = 100
const CONNECT_MS_MAX = 10_000

const NO_DESCRIPTOR_ERROR = Object.assign(
  new Error('no file descriptors are available for an outgoing connection'),
  { code: 'EMFILE' },
)

/** A TLS context with Node's default CAs, created once for all connections. */
let defaultSecureContext: SecureContext | undefined

function withFamily(address: string): LookupAddress {
  return { address, family: isIPv6(address) ? 6 : 4 }
}

/**
 * Returns the TLS context for an identity, or null if the identity is invalid, e.g. if the key does not match
 * the certificate.
 */
function secureContextOf({ certificate, key, ca }: TlsIdentity): SecureContext | null {
  try {
    if (certificate !== undefined || key !== undefined || ca !== undefined)
      return createSecureContext({ cert: certificate, key, ca })
  } catch {
    return null
  }
  defaultSecureContext ??= createSecureContext()
  return defaultSecureContext
}

/** Creates a client of the pool, which has one connection at a time, and shows each exchange its status line. */
function createClient(origin: URL, options: Client.Options): Client {
  let expectResponse: HttpExchange['onSend']
  const client = new UndiciClient(origin, {
    ...options,
    connect: (target, callback) => {
      const tcp = (options.connect as Connector)(target, (...result) => {
        if (result[0] === null) expectResponse = interceptHeads(result[1], tcp)
        callback(...result)
      })
    },
  })
  const dispatch = client.dispatch.bind(client)
  client.dispatch = (request: Dispatcher.DispatchOptions & { exchange: HttpExchange }, handler) => {
    request.exchange.onSend = (head) => expectResponse(head)
    return dispatch(request, handler)
  }
  return client
}

interface OriginPoolOptions {
  /** The scheme, host and port. */
  readonly origin: string
  readonly identity: TlsIdentity
  readonly environment: Environment
  /** Shares the event loop's time for handshakes and responses between all origins. */
  readonly scheduler: RoundRobin
  /** The file descriptor budget. Each outbound connection counts as a client connection. */
  readonly descriptors: DescriptorBudget | undefined
}

interface QueuedRequest {
  readonly request: Dispatcher.DispatchOptions
  readonly exchange: HttpExchange
}

/**
 * The connection pool for one origin and TLS identity. It connects only to addresses that passed the egress
 * policy, and does no DNS lookups.
 */
export class OriginPool {
  /** The addresses for new connections: the DNS result that most recently passed the egress policy. */
  addresses: readonly string[] = []
  lastUsedMs = 0
  readonly createdMs: number
  readonly #pool: Pool
  readonly #descriptors: DescriptorBudget | undefined
  readonly #environment: Environment
  readonly #queue: QueuedRequest[] = []
  readonly #emptied = new Wakeup()
  #connectionCount = 0
  #inFlightCount = 0
  readonly #mayLinger = () => this.#inFlightCount <= LINGERING_MAX

  private constructor(
    { origin, environment, scheduler, descriptors }: OriginPoolOptions,
    secureContext: SecureContext | undefined,
  ) {
    this.#environment = environment
    this.createdMs = environment.monotonicMs()
    this.#descriptors = descriptors
    const connect = createConnector(
      {
        timeout: CONNECT_MS_MAX,
        ...(secureContext && { secureContext }),
        // Verify certificates regardless of NODE_TLS_REJECT_UNAUTHORIZED.
        rejectUnauthorized: true,
        autoSelectFamily: true,
        lookup: (_name, _options, callback) => callback(null, this.addresses.map(withFamily)),
      },
      (step) => scheduler.add(origin, step),
    )
    this.#pool = new UndiciPool(origin, {
      connections: CONNECTIONS_MAX,
      factory: createClient,
      // Disabled because each request has its own overall timeout.
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: (options, callback) => {
        if (descriptors?.tryAcquire('connection') === false)
          return queueMicrotask(() => callback(NO_DESCRIPTOR_ERROR, null))
        this.#connectionCount++
        return connect(options, callback).once('close', () => {
          this.#connectionCount--
          descriptors?.release('connection')
        })
      },
    })
  }

  /** Creates a pool, or returns null if the TLS identity is invalid. */
  static create(options: OriginPoolOptions): OriginPool | null {
    const secureContext = options.origin.startsWith('https:') ? secureContextOf(options.identity) : undefined
    return secureContext === null ? null : new OriginPool(options, secureContext)
  }

  /** Sends a request. If no connection is available, queues it until another request finishes. */
  dispatch(request: Dispatcher.DispatchOptions, exchange: HttpExchange): void {
    exchange.isQueued = this.#inFlightCount > 0 && !this.#hasCapacity
    if (exchange.isQueued) this.#queue.push({ request, exchange })
    else this.#send(request, exchange)
  }

  #send(request: Dispatcher.DispatchOptions, exchange: HttpExchange): void {
    this.#inFlightCount++
    exchange.isQueued = false
    exchange.mayLinger = this.#mayLinger
    exchange.onDone = () => {
      this.#inFlightCount--
      // Wait for this iteration's timers, because the queued requests may have timed out too.
      if (this.#queue.length > 0) this.#environment.defer(() => this.#sendNext())
    }
    this.#pool.dispatch(Object.assign(request, { exchange }), exchange)
  }

  #sendNext(): void {
    while (this.#queue.length > 0 && (this.#inFlightCount === 0 || this.#hasCapacity)) {
      const { request, exchange } = this.#queue.shift()!
      if (!exchange.isSettled) this.#send(request, exchange)
    }
    if (this.#queue.length === 0) this.#emptied.wake()
  }

  /**
   * Whether another request can use an idle connection or open a new one. The pool may grow only while it has
   * fewer connections than there are free descriptors, excluding half of the clients' reserved share. Hanging
   * servers thus cannot take all descriptors from clients or other origins.
   */
  get #hasCapacity(): boolean {
    if (this.#descriptors === undefined || this.#inFlightCount < this.#connectionCount) return true
    const available = this.#descriptors.available('connection') - this.#descriptors.shares.connection / 2
    // In-flight requests that have no connection yet are about to take a descriptor.
    return 2 * this.#inFlightCount - this.#connectionCount < available
  }

  /** Closes the pool after all queued and in-flight requests have finished. */
  async close(): Promise<void> {
    if (this.#queue.length > 0) await this.#emptied.wait()
    await this.#pool.close()
  }

  /** Closes the pool immediately. In-flight requests fail. */
  async destroy(): Promise<void> {
    await this.#pool.destroy()
  }
}
