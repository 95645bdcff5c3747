import type { Environment } from '../../base/environment.ts'
import type { ApiName } from '../../protocol/api.ts'
import { CLOSE_CONNECTION, type ConnectionInfo, type Handler, type RequestContext } from '../net/handler.ts'

/**
 * How long a connection may poll an isolated broker. One-off requests, such as an operator's, are always
 * served.
 */
const POLLING_MS_MAX = 5_000
/**
 * How long an isolated broker rejects a client that has polled it for more than `POLLING_MS_MAX`. This
 * outlasts librdkafka's retries on a new connection to the same broker.
 */
const REJECTION_MS = 3_000

/**
 * Makes clients leave a broker that is isolated from its cluster.
 *
 * Such a broker cannot learn which brokers replaced it as leader or coordinator. librdkafka and kafkajs keep
 * polling the broker that they last used, and try another one only after the connection closes. The rejection
 * is temporary, because the other brokers may be down, and partitions with a single replica are then still
 * available here.
 */
export class StrandedClients {
  readonly #environment: Environment
  readonly #isIsolated: () => boolean
  readonly #pollingSinceMs = new WeakMap<ConnectionInfo, number>()
  /**
   * The address and client ID of each client that this broker is rejecting because it is isolated from its
   * cluster.
   */
  readonly #rejected = new Set<string>()

  constructor(environment: Environment, isIsolated: () => boolean) {
    this.#environment = environment
    this.#isIsolated = isIsolated
  }

  /**
   * Wraps the handler of an API that clients poll to find a broker. While this broker is isolated from its
   * cluster, it disconnects clients that keep polling, so that they try another.
   */
  wrap<A extends ApiName>(handler: Handler<A>): Handler<A> {
    return (request, context) => (this.#isStranded(context) ? CLOSE_CONNECTION : handler(request, context))
  }

  #isStranded({ connection, clientId }: RequestContext): boolean {
    if (!this.#isIsolated()) {
      this.#pollingSinceMs.delete(connection)
      return false
    }
    const client = `${connection.clientHost} ${clientId}`
    if (this.#rejected.has(client)) return true
    const nowMs = this.#environment.monotonicMs()
    const sinceMs = this.#pollingSinceMs.get(connection) ?? nowMs
    this.#pollingSinceMs.set(connection, sinceMs)
    if (nowMs - sinceMs <= POLLING_MS_MAX) return false
    this.#rejected.add(client)
    this.#environment.setTimer(REJECTION_MS, () => this.#rejected.delete(client))
    return true
  }
}
