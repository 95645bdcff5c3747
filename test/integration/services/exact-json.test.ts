import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { runCli } from '../../support/clients/run-cli.ts'
import { jsonSamples } from '../../support/data/json-samples.ts'
import { WebhookFixture } from '../../support/fixtures/webhook-fixture.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const SAMPLES = jsonSamples(12)
const OWN = '1234567890123456789'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('sales')
})
afterAll(() => fixture.stop())

/** Sends and returns JSON as text. */
async function send(method: string, path: string, body?: string, headers = {}): Promise<string> {
  const response = await fetch(`${fixture.broker.httpUrl}/v1/${path}`, {
    method,
    ...(body && { body, headers: { 'content-type': 'application/json', ...headers } }),
  })
  return response.text()
}

async function cli(line: string, input: readonly string[] = []): Promise<string> {
  const http = /^(produce|consume)/.test(line) ? '' : ` --http ${fixture.broker.httpUrl}`
  const { exitCode, out, notes } = await runCli(fixture.broker.port, line + http, { input })
  expect(exitCode, notes.join()).toBe(0)
  return out
}

async function saveFile(text: string): Promise<string> {
  const path = join(testDirectory(), 'definition.json')
  await writeFile(path, text)
  return path
}

function putWebhook(id: string, topic: string, fields: string): Promise<string> {
  const body = `{"url":"${fixture.receiver.url}/${id}","topics":["${topic}"],"starts_at":"earliest","ordering":"partition",${fields}}`
  return send('PUT', `webhooks/${id}`, body)
}

async function bodiesOf(id: string, count: number): Promise<string[]> {
  return (await fixture.receiver.waitForRequests(`/${id}`, count)).map(({ body }) => body)
}

it('carries the JSON of records to readers and webhooks', async () => {
  const lines = SAMPLES.map(
    ({ spaced }) =>
      `{"key":{"json":${spaced}},"value":{"json":{"v":${spaced}}},"headers":{"json":{"json":${spaced}}}}`,
  )
  await fixture.broker.createTopic(fixture.client, 'records')
  await send('POST', 'topics/records/records', `[${lines}]`)
  await cli('produce records --from-json', [lines.join('\n')])
  const texts = [...SAMPLES, ...SAMPLES].map(({ text }) => text)
  const expected = texts.map((text) => ({
    key: text,
    value: `{"v":${text}}`,
    headers: [{ key: 'json', value: text }],
  }))
  expect(JSON.parse(await send('GET', 'topics/records/records')).records).toMatchObject(expected)

  await putWebhook('projected', 'records', '"projection":{"2":"$.v","1":"$.v"}')
  await putWebhook('wrapped', 'records', '"body":"envelope"')
  expect(await bodiesOf('projected', texts.length)).toEqual(texts.map((text) => `{"2":${text},"1":${text}}`))
  expect(await bodiesOf('wrapped', texts.length)).toEqual(
    texts.map((text) => expect.stringContaining(`"data":{"v":${text}}}`)),
  )
  for (const { text, spaced } of SAMPLES) {
    await send('POST', 'webhooks/projected/test', `{"body":{"v":${spaced}}}`)
    expect(fixture.receiver.received.at(-1)!.body).toBe(`{"2":${text},"1":${text}}`)
  }
})

it('carries a payload through schedules, their export and import, jobs and results', async () => {
  await send('PUT', 'queues/billing', '{}')
  for (const [index, { text, spaced }] of SAMPLES.entries()) {
    const path = `schedules/bill-${index}`
    const target = `{"queue":"billing","payload":${spaced}}`
    if (index % 2 === 0) await send('PUT', path, `{"pattern":"@manually","target":${target}}`)
    else await cli(`schedule set bill-${index} @manually --queue billing --payload ' ${spaced}'`)
    expect(await send('PATCH', path, '{"target":{"name":"bill"}}')).toContain(`"payload":${text}}`)
  }
  await cli('schedule set bill-0 --priority 3')
  const exported = await cli('schedule list --json')
  await cli(`schedule import ${await saveFile(exported)}`)
  expect(await cli('schedule list --json')).toBe(exported)
  for (const [index, { text, spaced }] of SAMPLES.entries()) {
    expect(exported).toContain(`"payload":${text}}`)
    await send('POST', `schedules/bill-${index}/trigger`)
    const leased = await send('POST', 'queues/billing/take', '{"wait_ms":10000}')
    expect(leased).toContain(`"payload":${text}}`)
    const [{ id, token }] = JSON.parse(leased).jobs
    const report = `{"id":"${id}","token":${token},"action":"complete","result":${spaced}}`
    await send('POST', 'queues/billing/reports', `{"reports":[${report}]}`)
    expect(await cli(`job describe billing ${id} --json`)).toContain(`"payload":${text},"result":${text}}`)
  }
  const listed = await cli('job list billing --json')
  for (const { text } of SAMPLES) expect(listed).toContain(`"payload":${text}}`)
})

it('keeps the rest of a payload if the CLI unsets one of its fields', async () => {
  await send('PUT', 'queues/tidy', '{}')
  await cli(`schedule set tidy @manually --queue tidy --payload '{"2":1.0,"old":0,"1":${OWN}}'`)
  expect(await cli('schedule set tidy --unset target.payload.old --json')).toContain(`{"2":1.0,"1":${OWN}}`)
})

it('saves, shows and applies a webhook filter with all digits', async () => {
  const filter = `[{"path":"$.account","in":[${OWN},1.0]}]`
  expect(await putWebhook('partner', 'sales', `"filter":${filter}`)).toContain(filter)
  expect(await send('PATCH', 'webhooks/partner', '{"concurrency":2}')).toContain(filter)
  await cli(`webhook set partner --file ${await saveFile(await cli('webhook describe partner --json'))}`)
  await cli('webhook set partner --concurrency 3')
  expect(await cli('webhook describe partner')).toContain(filter)
  const values = ['1234567890123456790', '1234567890123456800', OWN, '1'].map((id) => `{"account":${id}}`)
  await fixture.produce('sales', ...values)
  expect(await bodiesOf('partner', 2)).toEqual(values.slice(2))
})

it('finds text that JSON spells with escapes', async () => {
  const json = String.raw`{"name":"\u5c71\u7530 \"\ud83d\ude00\"","id":${OWN}}`
  await fixture.broker.createTopic(fixture.client, 'people')
  await fixture.produce('people', json, '{"name":"other"}')
  expect(await cli(`consume people --from beginning --exit-at-end --value '山田 "😀"'`)).toBe(`${json}\n`)
  await send('PUT', 'queues/people', '{}')
  await send('POST', 'queues/people/jobs', `{"payload":${json}}`)
  expect(await send('GET', `queues/people/jobs?search=${encodeURIComponent('田 "😀"')}`)).toContain(json)
})

it.each([
  ['topics/sales/records', '{"value":"a","offset":9007199254740993}'],
  ['topics/sales/records', '{"value":"a","partition":1e-400}'],
  ['queues/billing/jobs', '{"payload":1,"priority":1.00000000000000000001}'],
])('rejects a number that its field cannot hold: %s %s', async (path, body) => {
  expect(JSON.parse(await send('POST', path, body))).toMatchObject({
    status: 400,
    detail: expect.stringMatching(/in field \w+ would be rounded/),
  })
})
