import type { Environment } from '../../base/environment.ts'
import type { HttpAnswer, HttpRequest } from '../../base/http-route.ts'
import { httpProblem } from './problem.ts'
import type { RecordHandlers } from './record-handlers.ts'
import type { OwnBroker } from './topic-records.ts'

/** The way to the records of this broker and its cluster. What it needs is loaded by the first who asks. */
export class RecordAccess {
  readonly #environment: Environment
  #own: OwnBroker | null = null
  #handlers: Promise<RecordHandlers> | null = null

  constructor(environment: Environment) {
    this.#environment = environment
  }

  /** Clients can connect to the broker. */
  open(own: OwnBroker): void {
    this.#own = own
  }

  /** Takes no more requests, and ends those that wait for records. */
  async drain(): Promise<void> {
    this.#own = null
    ;(await this.#handlers)?.records.drain()
  }

  /** Ends everything that is under way. */
  async close(): Promise<void> {
    ;(await this.#handlers)?.records.close()
  }

  async answer(
    what: 'write' | 'readPartition' | 'readTopic' | 'watch',
    request: HttpRequest,
  ): Promise<HttpAnswer> {
    const own = this.#own
    if (own === null)
      throw httpProblem(
        'not-ready',
        'the broker is starting or shutting down and cannot serve records: retry shortly',
      )
    this.#handlers ??= import('./record-handlers.ts').then(
      ({ RecordHandlers }) => new RecordHandlers(own, this.#environment),
    )
    return (await this.#handlers)[what](request)
  }
}
