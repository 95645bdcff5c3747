import type { HttpSender, SentAnswer, SentRequest } from '../../src/base/http-sender.ts'
import type { Chance } from '../fuzz/chance.ts'
import type { SimulatedProcess } from '../sim/clock.ts'
import { MOODS, type Mood, type Subscriber } from './subscriber.ts'

const FAULT = { fault: 'connection_refused' } as const
const REJECTED: SentAnswer = { status: 400, headers: {}, body: 'invalid' }

/** All receivers of webhooks. Each is found by its URL. */
export class Receivers {
  readonly byUrl = new Map<string, Subscriber>()
  readonly #chance: Chance
  readonly #broken: (law: string) => void

  constructor(chance: Chance, broken: (law: string) => void) {
    this.#chance = chance
    this.#broken = broken
  }

  /** The way of one broker to them. */
  reachedBy(process: SimulatedProcess, isClosed: () => boolean): HttpSender {
    return {
      send: (request) => {
        if (isClosed()) this.#broken(`a worker that is closed sends to ${request.url}`)
        return this.#answer(process, request)
      },
      problemOf: async () => null,
      close: async () => {},
    }
  }

  async #answer(process: SimulatedProcess, request: SentRequest): ReturnType<HttpSender['send']> {
    const subscriber = this.byUrl.get(request.url)!
    const settle = subscriber.began(request)
    const mood = subscriber.mood === 'mixed' ? this.#chance.pick(MOODS) : subscriber.mood
    const outcome = subscriber.rejects(request) ? REJECTED : this.#outcomeOf(mood)
    await process.sleep(mood === 'hanging' ? request.timeoutMs : this.#delayMs(mood))
    settle(outcome)
    return outcome
  }

  #delayMs(mood: Mood): number {
    return 1 + this.#chance.below(mood === 'slow' ? 3_000 : 5)
  }

  #outcomeOf(mood: Mood): SentAnswer | { readonly fault: 'timeout' | 'connection_refused' } {
    if (mood === 'hanging') return { fault: 'timeout' }
    if (mood === 'refusing') return FAULT
    if (mood === 'failing') return { status: this.#chance.is(0.03) ? 410 : 500, headers: {}, body: 'no' }
    if (mood !== 'throttling') return { status: 204, headers: {}, body: '' }
    const headers: Readonly<Record<string, string>> = this.#chance.is(0.5)
      ? { 'retry-after': String(1 + this.#chance.below(4)) }
      : {}
    return { status: 429, headers, body: '' }
  }
}
