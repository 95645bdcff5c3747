import type { SentAnswer, SentRequest } from '../../src/base/http-sender.ts'
import type { Definition } from '../../src/extensions/webhooks/definition.ts'
import type { Effect } from '../../src/machine/system/system-machine.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../src/protocol/webhook-attempts-topic.ts'
import { Chance } from '../fuzz/chance.ts'
import { SimulatedClock } from '../sim/clock.ts'
import { LedMachine } from './led-machine.ts'
import { Topics } from './topics.ts'

export const OK: SentAnswer = { status: 204, headers: {}, body: '' }
export const FAILED: SentAnswer = { status: 500, headers: {}, body: '' }

/** One topic, and webhooks whose receivers answer as a test wants. */
export class Rig {
  readonly clock = new SimulatedClock()
  readonly topics: Topics
  readonly led: LedMachine
  /** The seconds at which requests came, by the webhook's path. */
  readonly times = new Map<string, number[]>()
  readonly effects: Effect[] = []

  constructor(answer: (request: SentRequest, count: number) => SentAnswer | null) {
    const chance = new Chance(1)
    this.topics = new Topics(chance, { silent: 0, delayMsMax: 1, pageMax: 100 })
    for (const name of [WEBHOOK_ATTEMPTS_TOPIC, 'orders', 'orders.dlq']) this.topics.make(name, 1)
    const send = async (request: SentRequest): Promise<SentAnswer | { readonly fault: 'timeout' }> => {
      const times = this.times.get(request.url) ?? []
      this.times.set(request.url, times)
      times.push(Math.round(this.clock.nowMs / 100) / 10)
      const answered = answer(request, times.length)
      if (answered !== null) return answered
      await this.led.process.sleep(request.timeoutMs)
      return { fault: 'timeout' }
    }
    const receivers = { reachedBy: () => ({ send, problemOf: async () => null, close: async () => {} }) }
    const observer = {
      committed: (effects: readonly Effect[]) => void this.effects.push(...effects),
      ledAnew() {},
    }
    this.led = new LedMachine(this.clock, chance, this.topics, receivers, observer, 1)
  }

  put(id: string, more: Partial<Definition> = {}): void {
    const definition: Definition = {
      url: id,
      topics: ['orders'],
      retry: { profile: 'short', jitter: 0 },
      breaker: null,
      ...more,
    }
    this.led.command({ kind: 'put', id, definition, secret: 'secret', starts: [] })
  }

  write(count = 1, key = 'key', value = Buffer.from('{}')): void {
    const record = { timestamp: 0, key: Buffer.from(key), value, headers: [] }
    for (let left = count; left > 0; left--) this.topics.logsOf('orders')[0]!.write(record, 0)
  }

  get deadLetterCount(): number {
    const { id } = this.topics.logsOf('orders.dlq')[0]!
    return this.effects.filter(({ target }) => target === id).flatMap(({ records }) => records).length
  }

  pass(seconds: number): Promise<void> {
    return this.clock.run(this.clock.nowMs + seconds * 1_000)
  }
}
