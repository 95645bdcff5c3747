import type { LookupAddress } from 'node:dns'
import { createRequire } from 'node:module'
import { isIPv6 } from 'node:net'
import { createSecureContext, type SecureContext } from 'node:tls'
import type { Dispatcher, Pool } from 'undici'
import type { DescriptorBudget } from '../base/descriptor-budget.ts'
import type { Environment } from '../base/environment.ts'
import type { TlsIdentity } from '../base/http-sender.ts'
import { connectorOf } from './connector.ts'
import type { Exchange } from './exchange.ts'

/** The parts of undici that are used. All of it takes 120 ms to load, in which the broker does nothing else, and 21 MB; these take 35, and 11. */
const load = createRequire(import.meta.url)
const PoolOfUndici = load('undici/lib/dispatcher/pool.js') as typeof Pool

/** Connections to one origin at a time; requests beyond wait. */
const CONNECTIONS_MAX = 4_096
const CONNECT_MS_MAX = 10_000

const NO_DESCRIPTOR = Object.assign(
  new Error('no file descriptors are available for an outgoing connection'),
  { code: 'EMFILE' },
)

/** The authorities that Node knows, read once for all connections. */
const USUAL = createSecureContext()

function withFamily(address: string): LookupAddress {
  return { address, family: isIPv6(address) ? 6 : 4 }
}

/** null: the identity is none, such as a key that does not belong to its certificate. */
function secureContextOf({ certificate, key, authority }: TlsIdentity): SecureContext | null {
  try {
    if (certificate !== undefined || key !== undefined || authority !== undefined)
      return createSecureContext({ cert: certificate, key, ca: authority })
  } catch {
    return null
  }
  return USUAL
}

/** The settings of a Line. */
interface LineOptions {
  /** Protocol, host and port. */
  readonly origin: string
  readonly identity: TlsIdentity
  readonly environment: Environment
  /** Each connection takes one, as those of clients do. */
  readonly descriptors: DescriptorBudget | undefined
}

interface Queued {
  readonly request: Dispatcher.DispatchOptions
  readonly exchange: Exchange
}

/** The connections to one origin under one identity. They go to addresses that were checked, and nobody looks the name up again. */
export class Line {
  /** The addresses for new connections: the array that was checked last. */
  addresses: readonly string[] = []
  usedMs = 0
  readonly bornMs: number
  readonly #pool: Pool
  readonly #descriptors: DescriptorBudget | undefined
  readonly #environment: Environment
  readonly #queue: Queued[] = []
  #onEmpty: () => void = () => {}
  #connectionCount = 0
  #sendingCount = 0

  private constructor({ origin, environment, descriptors }: LineOptions, secureContext: SecureContext) {
    this.#environment = environment
    this.bornMs = environment.monotonicMs()
    this.#descriptors = descriptors
    const connect = connectorOf({
      timeout: CONNECT_MS_MAX,
      secureContext,
      // Whatever the environment of the process says.
      rejectUnauthorized: true,
      autoSelectFamily: true,
      lookup: (_name, _options, callback) => callback(null, this.addresses.map(withFamily)),
    })
    this.#pool = new PoolOfUndici(origin, {
      connections: CONNECTIONS_MAX,
      // Each request has a time for all of it.
      headersTimeout: 0,
      bodyTimeout: 0,
      connect: (options, callback) => {
        if (descriptors?.take('connection') === false)
          return queueMicrotask(() => callback(NO_DESCRIPTOR, null))
        this.#connectionCount++
        connect(options, callback).once('close', () => {
          this.#connectionCount--
          descriptors?.release('connection')
        })
      },
    })
  }

  /** null: the identity is none. */
  static to(options: LineOptions): Line | null {
    const secureContext = secureContextOf(options.identity)
    return secureContext === null ? null : new Line(options, secureContext)
  }

  /** Sends a request, or has it wait until another one is over, where there can be no further connection now. */
  dispatch(request: Dispatcher.DispatchOptions, exchange: Exchange): void {
    exchange.isQueued = this.#sendingCount > 0 && !this.#hasRoom
    if (exchange.isQueued) this.#queue.push({ request, exchange })
    else this.#send(request, exchange)
  }

  #send(request: Dispatcher.DispatchOptions, exchange: Exchange): void {
    this.#sendingCount++
    exchange.isQueued = false
    exchange.onDone = () => {
      this.#sendingCount--
      // Behind the timers of this turn: those that wait may be over too.
      if (this.#queue.length > 0) this.#environment.afterTurn(() => this.#sendNext())
    }
    this.#pool.dispatch(request, exchange)
  }

  #sendNext(): void {
    while (this.#queue.length > 0 && (this.#sendingCount === 0 || this.#hasRoom)) {
      const { request, exchange } = this.#queue.shift()!
      if (!exchange.isOver) this.#send(request, exchange)
    }
    if (this.#queue.length === 0) this.#onEmpty()
  }

  /**
   * Whether another request finds a connection: one that is free, or a new one, where more descriptors are left than this line has, beside half of
   * the share of clients. So receivers that hang take those of nobody else, and however many do, the next one finds some.
   */
  get #hasRoom(): boolean {
    if (this.#descriptors === undefined || this.#sendingCount < this.#connectionCount) return true
    const left = this.#descriptors.room('connection') - this.#descriptors.shares.connection / 2
    // Those that are being sent without a connection are about to take one.
    return 2 * this.#sendingCount - this.#connectionCount < left
  }

  /** Resolves when what is under way is answered. */
  async close(): Promise<void> {
    if (this.#queue.length > 0)
      await new Promise<void>((resolve) => {
        this.#onEmpty = resolve
      })
    await this.#pool.close()
  }

  /** Fails what is under way. */
  async destroy(): Promise<void> {
    await this.#pool.destroy()
  }
}
