import { afterAll, beforeAll, expect, it } from 'vitest'
import { SOURCE_OPTIONS } from '../../../src/extensions/service-topics-and-configs.ts'
import { loadCompression } from '../../../src/protocol/compression.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { textHeader } from '../../../src/protocol/record-fields.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { produce } from '../../support/clients/kafka-request-helpers.ts'
import { WebhookFixture } from '../../support/fixtures/webhook-fixture.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  await loadCompression()
  fixture = await WebhookFixture.start('orders')
  await fixture.broker.createTopic(fixture.client, 'delay.orders', { 'delayed.target': 'orders' })
  await fixture.broker.createTopic(fixture.client, 'mirror', { 'allow.ignored.headers': 'true' })
})
afterAll(() => fixture.stop())

const HEADERS = SOURCE_OPTIONS.flatMap(({ records }) => records?.headers ?? [])

it.each([
  ...HEADERS.flatMap(
    (header) =>
      [
        ['orders', header, false],
        ['mirror', header, true],
      ] as const,
  ),
  ['orders', 'deliver-later', true],
  ['delay.orders', 'deliver-after', true],
  ['delay.orders', 'deliver_after', false],
] as const)('every write path to %s accepts the header %s: %s', async (topic, header, isAccepted) => {
  const records = [{ key: null, value: null, headers: [textHeader(header, '5m')] }]
  for (const compression of ['none', 'gzip'] as const)
    expect(await produce(fixture.client, topic, encodeBatch({ records, compression }))).toMatchObject({
      errorCode: isAccepted ? 0 : ERROR_CODES.INVALID_RECORD,
    })
  const record = { value: '', headers: { [header]: '5m' } }
  const responses = [
    await fixture.request('POST', `/v1/topics/${topic}/records`, record),
    await fixture.request('PUT', '/v1/schedules/daily', { pattern: '@daily', target: { topic, ...record } }),
  ]
  expect(responses.map(({ status }) => status < 300)).toEqual([isAccepted, isAccepted])
})
