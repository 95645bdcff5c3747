import type { Environment } from '../../base/environment.ts'
import type { HttpResponse } from '../../endpoint/http-route.ts'
import type { KeyedBatches } from '../../model/broker/keyed-batches.ts'
import type { LocalBrokerAddress } from './gateway-kafka-client.ts'
import { httpProblemError } from './problem.ts'
import type { RecordHandlers } from './record-handlers.ts'

/**
 * Entry point for producing and consuming records over HTTP. Loads `RecordHandlers` and its Kafka client on
 * the first request.
 */
export class LazyRecordHandlers {
  readonly #environment: Environment
  #broker: { readonly address: LocalBrokerAddress; readonly keyedBatches: KeyedBatches } | null = null
  #handlers: Promise<RecordHandlers> | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Starts accepting requests. Call it once the broker accepts Kafka connections. */
  open(address: LocalBrokerAddress, keyedBatches: KeyedBatches): void {
    this.#broker = { address, keyedBatches }
  }

  /** Rejects new requests, and ends the long polls and streams that are waiting for records. */
  async drain(): Promise<void> {
    this.#broker = null
    ;(await this.#handlers)?.records.drain()
  }

  /** Closes the internal Kafka client, which aborts all requests in progress. */
  async close(): Promise<void> {
    ;(await this.#handlers)?.records.close()
  }

  /** Runs `operation` with the handlers, and converts a Kafka error to an HTTP error response. */
  async run<Json>(operation: (handlers: RecordHandlers) => Promise<HttpResponse<Json>>) {
    const broker = this.#broker
    if (broker === null)
      throw httpProblemError(
        'not-ready',
        'the broker is starting or shutting down and cannot serve records: retry shortly',
      )
    this.#handlers ??= import('./record-handlers.ts').then(
      ({ RecordHandlers }) => new RecordHandlers(broker.address, broker.keyedBatches, this.#environment),
    )
    const handlers = await this.#handlers
    return operation(handlers).catch(handlers.errorResponse)
  }
}
