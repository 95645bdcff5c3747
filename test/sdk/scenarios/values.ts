import { expect } from 'vitest'
import fc from '../../support/data/seeded-fast-check.ts'
import type { Scenarios } from './scenario.ts'
import { recordsOf } from './webhook-events.ts'

const INTEGER = fc.oneof(
  fc.bigInt({ min: -(10n ** 40n), max: 10n ** 40n }),
  fc
    .tuple(
      fc.constantFrom(2n ** 31n, 2n ** 53n, 2n ** 63n, 2n ** 64n),
      fc.bigInt({ min: -2n, max: 2n }),
      fc.constantFrom(1n, -1n),
    )
    .map(([limit, distance, sign]) => sign * (limit + distance)),
)
const TEXT = fc.string({
  unit: fc.constantFrom('"', '\\', '\n', ':', 'é', '😀', '9007199254740993'),
  maxLength: 5,
})
/** JSON text, in the forms that all three languages write. */
const JSON_TEXT = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(
      INTEGER.map(String),
      TEXT.map((text) => JSON.stringify(text)),
    ),
    fc.constantFrom('null', 'true', '0.1', '-0.30000000000000004', '"\\ud800"'),
    fc.array(tie('value'), { maxLength: 4 }).map((items) => `[${items}]`),
    fc
      .uniqueArray(fc.tuple(TEXT, tie('value')), { maxLength: 4, selector: ([key]) => key })
      .map((members) => `{${members.map(([key, value]) => `${JSON.stringify(`k${key}`)}:${value}`)}}`),
  ),
})).value

export const VALUE_SCENARIOS: Scenarios = {
  async 'keeps every digit and the order of keys on each path from input to output'({
    client,
    broker,
    name,
  }) {
    const payloads = fc
      .sample(fc.array(JSON_TEXT, { minLength: 20, maxLength: 20 }), 5)
      .map((items) => `[${items}]`)
    for (const [index, payload] of payloads.entries()) {
      const queue = `${name}-${index}`
      await broker.send(`PUT /v1/queues/${queue}`, {})
      const response = await fetch(`${broker.url}/v1/queues/${queue}/jobs`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: `{"payload":${payload}}`,
      })
      await client.call('relay', { queue, job: ((await response.json()) as { id: string }).id })
      expect((await recordsOf(broker.send, queue)).map(({ value }) => value)).toEqual([payload, payload])
    }
  },
}
