import type { HttpSender, OutboundRequest } from '../../../src/base/http-sender.ts'
import type { SimulatedProcess } from './clock.ts'
import { Violation } from './violation.ts'

const LATENCY_MS_MAX = 20
/** The fractions of requests that fail with status 500, time out, or lose their response. */
const ERROR_RATE = 0.06
const TIMEOUT_RATE = 0.03
const RESET_RATE = 0.03

/** A record of a topic that webhooks read. */
interface WrittenRecord {
  readonly value: string
  readonly partition: number
  readonly key: string
  readonly region: string
}

/** A record that the receiver must get. */
interface ExpectedRecord {
  /** The previous record with the same ordering key, or null if there is none. */
  readonly previous: ExpectedRecord | null
  id: string | null
  isDelivered: boolean
}

/** The HTTP endpoint of one webhook, reachable from every running broker. It checks each delivery. */
export class WebhookReceiver {
  readonly name: string
  readonly url: string
  /** If true, all requests succeed. */
  isHealthy = false
  requestCount = 0
  readonly #filter: (record: WrittenRecord) => boolean
  readonly #orderingKeyOf: (record: WrittenRecord) => string | null
  readonly #countEvent: (description: string) => void
  readonly #expected = new Map<string, ExpectedRecord>()
  readonly #lastByOrderingKey = new Map<string, ExpectedRecord>()
  /** Record values, by webhook-id header. */
  readonly #values = new Map<string, string>()

  /** Records with the same `orderingKeyOf` result must arrive in order. null allows any order. */
  constructor(
    name: string,
    filter: (record: WrittenRecord) => boolean,
    orderingKeyOf: (record: WrittenRecord) => string | null,
    countEvent: (description: string) => void,
  ) {
    this.name = name
    this.url = `https://${name}.example/`
    this.#filter = filter
    this.#orderingKeyOf = orderingKeyOf
    this.#countEvent = countEvent
  }

  /** The values that have not been delivered yet. */
  get missing(): readonly string[] {
    return [...this.#expected].filter(([, { isDelivered }]) => !isDelivered).map(([value]) => value)
  }

  /** Registers a record before it is produced. */
  expect(record: WrittenRecord): void {
    if (!this.#filter(record)) return
    const orderingKey = this.#orderingKeyOf(record)
    const previous = orderingKey === null ? null : (this.#lastByOrderingKey.get(orderingKey) ?? null)
    const expected = { previous, id: null, isDelivered: false }
    this.#expected.set(record.value, expected)
    if (orderingKey !== null) this.#lastByOrderingKey.set(orderingKey, expected)
  }

  /** Handles a delivery, with random failures. @throws Violation */
  async handle(
    process: SimulatedProcess,
    { headers, body, timeoutMs }: OutboundRequest,
  ): ReturnType<HttpSender['send']> {
    await process.sleep(process.random() * LATENCY_MS_MAX)
    const expected = this.#checkDelivery(String(body), headers['webhook-id']!)
    const roll = this.isHealthy ? 1 : process.random()
    if (roll < ERROR_RATE) return { status: 500, headers: {}, body: '' }
    if (expected.isDelivered) this.#countEvent('a webhook gets a record again')
    else this.#countEvent('a webhook gets a record')
    expected.isDelivered = true
    await process.sleep(roll < ERROR_RATE + TIMEOUT_RATE ? timeoutMs : process.random() * LATENCY_MS_MAX)
    if (roll < ERROR_RATE + TIMEOUT_RATE) return { error: 'timeout' }
    return roll < ERROR_RATE + TIMEOUT_RATE + RESET_RATE
      ? { error: 'connection_reset' }
      : { status: 204, headers: {}, body: '' }
  }

  #checkDelivery(value: string, id: string): ExpectedRecord {
    this.requestCount++
    const expected = this.#expected.get(value)
    const violation = (description: string): Violation =>
      new Violation(`webhooks: ${this.name}: ${value} ${description}`)
    if (expected === undefined) throw violation('was not expected')
    expected.id ??= id
    if (expected.id !== id) throw violation(`arrived with two IDs, ${expected.id} and ${id}`)
    if ((this.#values.get(id) ?? value) !== value) throw violation(`has the id of ${this.#values.get(id)}`)
    this.#values.set(id, value)
    if (expected.previous?.isDelivered === false)
      throw violation('arrived before its predecessor was delivered')
    return expected
  }
}
