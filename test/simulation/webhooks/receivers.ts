import type { HttpSender, OutboundRequest, OutboundResponse } from '../../../src/base/http-sender.ts'
import type { Random } from '../../fuzz/random.ts'
import type { SimulatedProcess } from '../cluster/clock.ts'
import { BEHAVIOURS, type ReceiverBehaviour, type Subscriber } from './delivery-checker.ts'

const CONNECTION_REFUSED = { error: 'connection_refused' } as const
const REJECTED: OutboundResponse = { status: 400, headers: {}, body: 'invalid' }

/** The simulated HTTP servers that receive webhook requests, by URL. */
export class Receivers {
  readonly byUrl = new Map<string, Subscriber>()
  readonly #random: Random
  readonly #reportViolation: (message: string) => void

  constructor(random: Random, reportViolation: (message: string) => void) {
    this.#random = random
    this.#reportViolation = reportViolation
  }

  /** Returns the HTTP sender of one broker process. */
  senderFor(process: SimulatedProcess, isClosed: () => boolean): HttpSender {
    return {
      send: (request) => {
        if (isClosed()) this.#reportViolation(`a closed worker sent a request to ${request.url}`)
        return this.#respond(process, request)
      },
      validateUrl: async () => null,
      close: async () => {},
    }
  }

  async #respond(process: SimulatedProcess, request: OutboundRequest): ReturnType<HttpSender['send']> {
    const subscriber = this.byUrl.get(request.url)!
    const settle = subscriber.onRequest(request)
    const behaviour = subscriber.behaviour === 'mixed' ? this.#random.pick(BEHAVIOURS) : subscriber.behaviour
    const outcome = subscriber.rejects(request) ? REJECTED : this.#outcomeOf(behaviour)
    await process.sleep(behaviour === 'hanging' ? request.timeoutMs : this.#delayMs(behaviour))
    settle(outcome)
    return outcome
  }

  #delayMs(behaviour: ReceiverBehaviour): number {
    return 1 + this.#random.below(behaviour === 'slow' ? 3_000 : 5)
  }

  #outcomeOf(
    behaviour: ReceiverBehaviour,
  ): OutboundResponse | { readonly error: 'timeout' | 'connection_refused' } {
    if (behaviour === 'hanging') return { error: 'timeout' }
    if (behaviour === 'refusing') return CONNECTION_REFUSED
    if (behaviour === 'failing')
      return { status: this.#random.chance(0.03) ? 410 : 500, headers: {}, body: 'no' }
    if (behaviour !== 'throttling') return { status: 204, headers: {}, body: '' }
    const headers: Readonly<Record<string, string>> = this.#random.chance(0.5)
      ? { 'retry-after': String(1 + this.#random.below(4)) }
      : {}
    return { status: 429, headers, body: '' }
  }
}
