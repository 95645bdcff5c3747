import { Endpoint } from '../../../../sdk/javascript/src/transport/endpoint.ts'
import { NODE_RUNTIME } from '../../../../sdk/javascript/src/transport/node-runtime.ts'
import type { Route } from '../../../../sdk/javascript/src/transport/router.ts'
import { Transport } from '../../../../sdk/javascript/src/transport/transport.ts'
import { sleep } from '../../../support/runtime/wait.ts'
import { RESPONSE_TIMEOUT_MS, type SendRequest, SOCKET_PROBABILITY } from '../../crash/http-request.ts'
import type { Violation } from '../../crash/violations.ts'

/** The paths whose clients hardly pause. At full speed, they would starve six brokers on two cores. */
const PACED = /^(limit|counters|topics)/
const PAUSE_MS_MAX = 1_200

/** The requests of one service. A broker marks a response as forwarded if it forwarded any request meanwhile. */
interface RouteCounts {
  /** Sent to the leader's own port, and served there. */
  direct: number
  /** Sent to the leader's own port, and marked as forwarded. */
  forwarded: number
  /** Sent to the leader's own port, without a response or with a server error. */
  failed: number
  /** Sent to a host's shared port, because the router had no verified leader. */
  shared: number
}

/**
 * Sends the checkers' requests with the router of the JavaScript SDK, whose map goes stale as in an application.
 * Unlike the SDK, it makes only one attempt, because the checkers must record each one.
 */
export class RoutedSender {
  readonly #transport: Transport
  readonly #shared: Endpoint[]
  readonly #random: () => number
  readonly #counts = new Map<Route['service'], RouteCounts>()
  #isPaced = true

  /** @param urls the shared HTTP address of each host */
  constructor(urls: readonly string[], random: () => number) {
    this.#transport = new Transport({ url: urls }, NODE_RUNTIME)
    this.#shared = urls.map((url) => new Endpoint(new URL(url), {}, NODE_RUNTIME))
    this.#random = random
  }

  get summary(): string {
    return [...this.#counts].map(([service, counts]) => `${service} ${JSON.stringify(counts)}`).join('\n')
  }

  /** Reports the services whose checkers did not test routing. */
  get violations(): Violation[] {
    return [...this.#counts]
      .filter(([, { direct }]) => direct === 0)
      .map(([service]) => ({
        rule: 'not-routed',
        detail: `no request of ${service} went straight to its leader`,
      }))
  }

  readonly send: SendRequest = async (method, path, { body, headers } = {}) => {
    if (this.#isPaced && PACED.test(path)) await sleep(this.#random() * PAUSE_MS_MAX)
    const { router, closed } = this.#transport
    const route = this.#routeOf(path, body)
    const leader = route && router.targetOf(route)
    const endpoint = leader?.endpoint ?? this.#shared[Math.floor(this.#random() * this.#shared.length)]!
    const request = {
      method,
      target: `/v1/${path}`,
      body: body === undefined ? null : JSON.stringify(body),
      headers: { ...(body && { 'content-type': 'application/json' }), ...headers },
      signals: [closed],
      ...(Math.random() < SOCKET_PROBABILITY && { isCall: true as const }),
    }
    const outcome = await endpoint.send(request, RESPONSE_TIMEOUT_MS)
    const response = 'error' in outcome ? null : outcome
    if (route !== null) {
      const counts = this.#counts.get(route.service) ?? { direct: 0, forwarded: 0, failed: 0, shared: 0 }
      this.#counts.set(route.service, counts)
      if (response !== null) router.observe(route, response)
      if (leader === null) counts.shared++
      else if (response === null || response.status >= 500) {
        counts.failed++
        router.suspend(leader)
      } else counts['millrace-forwarded' in response.headers ? 'forwarded' : 'direct']++
    }
    return response && { status: response.status, body: JSON.parse(response.text || 'null') }
  }

  /** Prepares for the checkers' hundreds of final reads, which must neither pause nor wait for the lost host. */
  settle(lostHostIndex: number): void {
    this.#isPaced = false
    this.#shared.splice(lostHostIndex, 1)[0]!.close()
  }

  close(): void {
    this.#transport.close()
    for (const endpoint of this.#shared) endpoint.close()
  }

  /** A batch of increments goes to the leader of its first counter. */
  #routeOf(path: string, body: object | undefined): Route | null {
    const { pathname, searchParams } = new URL(path, 'http://broker')
    const [, resource, name = '', counter] = pathname.split('/')
    const [item] = [body].flat() as ({ readonly name?: string; readonly key?: string } | undefined)[]
    const domain = searchParams.get('domain')!
    if (resource === 'locks') return { service: 'locks', key: name }
    if (resource === 'queues') return { service: 'jobs', key: name }
    if (resource === 'counters') return { service: 'counters', key: `${name}/${counter ?? item?.name}` }
    if (resource === 'limits') return { service: 'rate-limiter', key: domain }
    return resource === 'limit-checks' ? this.#transport.router.routeOfCheck(domain, item?.key) : null
  }
}
