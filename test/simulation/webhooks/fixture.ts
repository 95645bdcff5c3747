import type { OutboundRequest, OutboundResponse } from '../../../src/base/http-sender.ts'
import { WEBHOOK_ATTEMPTS_TOPIC } from '../../../src/extensions/webhooks/attempts-topic.ts'
import type { WebhookDefinition } from '../../../src/extensions/webhooks/definition.ts'
import type { RecordHeader } from '../../../src/protocol/records.ts'
import type { Effect } from '../../../src/state-machine/service/service-machine.ts'
import { Random } from '../../fuzz/random.ts'
import { SimulatedClock } from '../cluster/clock.ts'
import { SimulatedLeader, storedSecret } from './simulated-leader.ts'
import { Topics } from './topics.ts'

export const OK: OutboundResponse = { status: 204, headers: {}, body: '' }
export const FAILED: OutboundResponse = { status: 500, headers: {}, body: '' }

/** A test fixture with one source topic and webhooks whose responses the test controls. */
export class DeliveryFixture {
  readonly clock = new SimulatedClock()
  readonly topics: Topics
  readonly leader: SimulatedLeader
  /** The request times in seconds, by webhook URL. */
  readonly requestTimes = new Map<string, number[]>()
  readonly effects: Effect[] = []

  constructor(
    respond: (request: OutboundRequest, count: number) => Promise<OutboundResponse> | OutboundResponse | null,
  ) {
    const random = new Random(1)
    this.topics = new Topics(random, { failureRate: 0, delayMsMax: 1, pageMax: 100 })
    for (const name of [WEBHOOK_ATTEMPTS_TOPIC, 'orders', 'orders.dlq']) this.topics.create(name, 1)
    const send = async (
      request: OutboundRequest,
    ): Promise<OutboundResponse | { readonly error: 'timeout' }> => {
      const times = this.requestTimes.get(request.url) ?? []
      this.requestTimes.set(request.url, times)
      times.push(Math.round(this.clock.nowMs / 100) / 10)
      const response = respond(request, times.length)
      if (response !== null) return response
      await this.leader.process.sleep(request.timeoutMs)
      return { error: 'timeout' }
    }
    const receivers = { senderFor: () => ({ send, validateUrl: async () => null, close: async () => {} }) }
    const observer = {
      committed: (effects: readonly Effect[]) => void this.effects.push(...effects),
      onFailover() {},
    }
    this.leader = new SimulatedLeader(this.clock, random, this.topics, receivers, observer, 1)
  }

  put(id: string, overrides: Partial<WebhookDefinition> = {}): void {
    const definition: WebhookDefinition = {
      url: id,
      topics: ['orders'],
      ...(overrides.tenant === undefined && { all_tenants: true }),
      retry: { profile: 'short', jitter: 0 },
      breaker: null,
      ...overrides,
    }
    this.leader.command({ kind: 'put', id, definition, secret: storedSecret(id), starts: [] })
  }

  write(count = 1, key = 'key', value = Buffer.from('{}'), headers: RecordHeader[] = []): void {
    const record = { leaderEpoch: 1, timestamp: 0, key: Buffer.from(key), value, headers }
    for (let left = count; left > 0; left--) this.topics.logsOf('orders')[0]!.write(record, 0)
  }

  get deadLetterCount(): number {
    const { id } = this.topics.logsOf('orders.dlq')[0]!
    return this.effects.filter(({ target }) => target === id).flatMap(({ records }) => records).length
  }

  advance(seconds: number): Promise<void> {
    return this.clock.run(this.clock.nowMs + seconds * 1_000)
  }
}
