import type { DescriptorBudget } from '../base/descriptor-budget.ts'
import type { Environment, Timer } from '../base/environment.ts'
import type {
  HttpSender,
  PendingRequest,
  SendFault,
  SentAnswer,
  SentRequest,
  TlsIdentity,
} from '../base/http-sender.ts'
import type { IpNetwork } from '../base/ip-network.ts'
import { AddressRules, type OwnListeners } from './address-rules.ts'
import { type Destination, destinationOf } from './destination.ts'
import { Exchange } from './exchange.ts'
import { GivenLater } from './given-later.ts'
import type { Line } from './line.ts'
import { type LookUp, Names } from './names.ts'

/** The parts of a DirectSender that come from outside. */
interface DirectSenderOptions {
  readonly environment: Environment
  /** Networks that are open in any way; see AddressRules. */
  readonly allowed: readonly IpNetwork[]
  readonly own: OwnListeners
  /** Resolves when the broker's start has ended, and `own` therefore knows its ports. */
  readonly started: Promise<void>
  readonly lookUp: LookUp
  /** The process', of which connections take as those of clients do. No limit if there is none. */
  readonly descriptors?: DescriptorBudget | undefined
}

const LINES_MAX = 4_000
/** The time after which connections that nobody uses are closed. */
const IDLE_MS = 30_000
/** The age at which connections are replaced however busy they are, so that a receiver that has moved is followed. */
const LINE_MS_MAX = 120_000
const DESTINATIONS_MAX = 10_000
const NOBODY: TlsIdentity = {}

/**
 * Sends requests from this machine, without a proxy, to whom AddressRules let it. A name is looked up at most every few seconds, all of its
 * addresses are checked, and connections go to these and to no others. What is not let through fails in the same way whether somebody
 * listens there or not.
 */
export class DirectSender implements HttpSender {
  readonly #environment: Environment
  readonly #descriptors: DescriptorBudget | undefined
  readonly #rules: AddressRules
  readonly #started: Promise<void>
  readonly #names: Names
  readonly #later: GivenLater
  /** By URL, as it was given. */
  readonly #destinations = new Map<string, Destination>()
  /** By origin and identity. */
  readonly #lines = new Map<string, Line>()
  /** Lines that take nothing more, and whose last requests are under way. */
  readonly #closing = new Set<Line>()
  #sweep: Timer | null = null
  #isClosed = false

  constructor({ environment, descriptors, allowed, own, started, lookUp }: DirectSenderOptions) {
    this.#environment = environment
    this.#descriptors = descriptors
    this.#later = new GivenLater(environment)
    this.#rules = new AddressRules(allowed, own)
    this.#started = started
    this.#names = new Names(lookUp, environment)
  }

  send(
    request: SentRequest,
    pending?: Set<PendingRequest>,
  ): Promise<SentAnswer | { readonly fault: SendFault }> {
    const exchange = new Exchange(request, this.#environment, this.#later, pending)
    const destination = this.#destinationOf(request.url)
    if (typeof destination === 'string') exchange.fail('blocked')
    else {
      const line = this.#lines.get(keyOf(destination, request.identity))
      const isChecked = line !== undefined && line.addresses === this.#names.known(destination.host)
      if (isChecked) this.#dispatch(request, exchange, destination, line)
      else void this.#check(request, exchange, destination)
    }
    return exchange.answer
  }

  async problemOf(url: string): Promise<string | null> {
    const destination = this.#destinationOf(url)
    if (typeof destination === 'string') return destination
    const addresses = await this.#names.addressesOf(destination.host)
    // Name servers that can't be asked now may know it later.
    if (addresses === null) return null
    if (addresses.length === 0)
      return `the webhook host ${destination.host} does not resolve to an IP address`
    return (await this.#mayReach(destination, addresses)) ? null : this.#rules.problemOf(destination)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#sweep?.cancel()
    const lines = [...this.#lines.values(), ...this.#closing]
    this.#lines.clear()
    await Promise.all(lines.map((line) => line.destroy()))
  }

  #destinationOf(url: string): Destination | string {
    const known = this.#destinations.get(url)
    if (known !== undefined) return known
    const destination = destinationOf(url)
    if (typeof destination === 'string') return destination
    if (this.#destinations.size >= DESTINATIONS_MAX) this.#destinations.clear()
    this.#destinations.set(url, destination)
    return destination
  }

  /** While the broker opens its listeners, the rules block every port of this machine. A denial is final only after that. */
  async #mayReach(destination: Destination, addresses: readonly string[]): Promise<boolean> {
    if (this.#rules.mayReach(destination, addresses)) return true
    await this.#started
    return this.#rules.mayReach(destination, addresses)
  }

  /** Sends a request when the addresses of its destination were looked up and checked. */
  async #check(request: SentRequest, exchange: Exchange, destination: Destination): Promise<void> {
    const addresses = await this.#names.addressesOf(destination.host)
    if (addresses === null || addresses.length === 0) return exchange.fail('dns_error')
    if (!(await this.#mayReach(destination, addresses))) return exchange.fail('blocked')
    // What makes connections is loaded by the first request.
    const { Line } = await import('./line.ts')
    if (exchange.isOver) return
    if (this.#isClosed) return exchange.fail('network_error')
    const key = keyOf(destination, request.identity)
    const line =
      this.#lines.get(key) ??
      Line.to({
        origin: destination.origin,
        identity: request.identity ?? NOBODY,
        environment: this.#environment,
        descriptors: this.#descriptors,
      })
    if (line === null) return exchange.fail('tls_error')
    line.addresses = addresses
    if (!this.#lines.has(key)) this.#add(key, line)
    this.#dispatch(request, exchange, destination, line)
  }

  #add(key: string, line: Line): void {
    if (this.#lines.size >= LINES_MAX) this.#closeLine(this.#leastUsed())
    this.#lines.set(key, line)
    this.#sweep ??= this.#environment.setTimer(IDLE_MS, () => this.#closeIdle())
  }

  #dispatch(request: SentRequest, exchange: Exchange, { origin, path }: Destination, line: Line): void {
    const { method, headers, body } = request
    line.usedMs = this.#environment.monotonicMs()
    line.dispatch({ origin, path, method, headers, body }, exchange)
  }

  #leastUsed(): string {
    let least = ''
    let leastMs = Number.POSITIVE_INFINITY
    for (const [key, { usedMs }] of this.#lines) {
      if (usedMs >= leastMs) continue
      least = key
      leastMs = usedMs
    }
    return least
  }

  #closeIdle(): void {
    const nowMs = this.#environment.monotonicMs()
    for (const [key, { bornMs, usedMs }] of this.#lines)
      if (nowMs - usedMs >= IDLE_MS || nowMs - bornMs >= LINE_MS_MAX) this.#closeLine(key)
    this.#sweep = this.#lines.size === 0 ? null : this.#environment.setTimer(IDLE_MS, () => this.#closeIdle())
  }

  /** Closes connections when the requests that are under way there are answered. */
  #closeLine(key: string): void {
    const line = this.#lines.get(key)!
    this.#lines.delete(key)
    this.#closing.add(line)
    void line.close().then(() => this.#closing.delete(line))
  }
}

/** Endpoints of one host share its connections, unless they prove themselves differently. */
function keyOf({ origin }: Destination, identity: TlsIdentity = NOBODY): string {
  const { certificate, key, authority } = identity
  if (identity === NOBODY) return origin
  return [origin, certificate, key, authority].join('\0')
}
