import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { WebhookFixture } from '../../../test/support/fixtures/webhook-fixture.ts'
import { freePorts } from '../../../test/support/runtime/free-ports.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

let fixture: WebhookFixture
beforeAll(async () => {
  fixture = await WebhookFixture.start('orders')
})
afterAll(() => fixture.stop())

const cli = (args: string) => runCli(fixture.broker.port, `webhook ${args} --http ${fixture.broker.httpUrl}`)

it('adds, describes, pauses, resumes and deletes webhooks', async () => {
  expect((await cli('list')).notes).toEqual(['no webhooks found'])
  const url = `${fixture.receiver.url}/shop`
  const shownUrl = `${fixture.receiver.url}/[redacted]`
  const added = await cli(`add shop ${url} --topic orders --rate 100/1s --header X-Shop=1`)
  expect(added.notes[0]).toBe(`created webhook shop: delivers orders to ${shownUrl}`)
  expect(added.notes.join(' ')).toContain('not shown again')
  expect(added.lines).toEqual([expect.stringMatching(/^whsec_/)])
  const filter = '--match region=eu --match region=us --event-type order.* --ordering key'
  const changed = await cli(`add shop ${url} --topic orders ${filter} --retry long --from-beginning`)
  expect(changed).toMatchObject({
    notes: [`updated webhook shop: delivers orders to ${shownUrl}`],
    lines: [],
  })
  expect(jsonOf(await cli('describe shop --json'))).toMatchObject([
    {
      id: 'shop',
      url: shownUrl,
      topics: ['orders'],
      event_types: ['order.*'],
      filter: [{ header: 'region', in: ['eu', 'us'] }],
      ordering: 'key',
      retry: { profile: 'long' },
      starts_at: 'earliest',
    },
  ])
  expect((await cli('describe shop')).lines).toContain(`  url ${shownUrl}`)
  expect((await cli('pause shop')).notes).toEqual(['paused webhook shop'])
  expect((await cli('list')).lines[1]).toMatch(/^shop +orders +http\S+ +paused/)
  expect((await cli('resume shop')).notes).toEqual(['resumed webhook shop'])
  expect((await cli('delete shop')).notes).toEqual(['deleted webhook shop'])
  expect(await cli('delete shop')).toMatchObject({
    exitCode: 3,
    notes: ['error: no webhook with this name exists'],
  })
})

it('reads a definition from a file with flag overrides, and rotates its secret', async () => {
  const file = join(await testDirectory(), 'hook.json')
  await writeFile(
    file,
    JSON.stringify({ url: `${fixture.receiver.url}/file`, topics: ['orders'], concurrency: 7 }),
  )
  const [webhook] = jsonOf(await cli(`add file --file ${file} --concurrency 3 --json`))
  expect(webhook).toMatchObject({ id: 'file', url: `${fixture.receiver.url}/[redacted]`, concurrency: 3 })
  const { secrets } = webhook as { secrets: object[] }
  expect(jsonOf(await cli('rotate file --grace 2h --json'))).toMatchObject([
    { secrets: [{ until: null }, {}] },
  ])
  const rotated = await cli('rotate file')
  expect(rotated.notes[0]).toMatch(
    /^rotated the secret of webhook file; requests are also signed with the previous secret until \d{4}-/,
  )
  expect(secrets).toHaveLength(1)
  const { lines } = await cli('rotate file --secret whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw')
  expect(lines).toEqual([])
})

it('sends test requests, lists attempts and replays records', async () => {
  await cli(`add sent ${fixture.receiver.url}/sent --topic orders`)
  fixture.receiver.respond = () => ({ status: 201, body: 'thanks' })
  expect(await cli('test sent')).toMatchObject({
    exitCode: 0,
    notes: [expect.stringMatching(/^delivered in \S+: the webhook receiver responded with HTTP 201$/)],
    lines: ['thanks'],
  })
  fixture.receiver.respond = () => ({ status: 500 })
  expect(await cli('test sent --body x')).toMatchObject({
    exitCode: 1,
    notes: [expect.stringMatching(/^failed in \S+: the webhook receiver responded with HTTP 500$/)],
  })
  fixture.receiver.respond = () => ({})
  const offset = await fixture.produce('orders', 'a', 'b')
  const [last] = await fixture.attempts('sent', 2)
  const { lines } = await cli('attempts sent --since 1h --state delivered')
  expect(lines[0]).toMatch(/^TIME +MESSAGE +SOURCE +ATTEMPT +STATE +RESPONSE +DURATION +ID$/)
  expect(lines.slice(1).join('\n')).toContain(`orders/0@${offset}`)
  expect((await cli('attempts sent --count 1')).lines).toHaveLength(2)
  expect((await cli('replay sent --since 1h')).notes).toEqual([
    `replaying up to ${offset + 2} records to webhook sent; its filters still apply, so fewer may be delivered`,
  ])
  expect((await cli(`replay sent --message ${last!.message}`)).notes).toEqual([
    'replaying 1 record to webhook sent',
  ])
  expect((await cli('replay sent --failed')).notes).toEqual(['no records to replay to the webhook'])
})

it('accepts a source topic that does not exist yet, with a warning', async () => {
  const { notes } = await cli(`add early ${fixture.receiver.url}/early --topic orders --topic oders`)
  expect(notes[1]).toBe('topic oders does not exist yet; webhook delivery starts when it is created')
  const { lines } = await cli('describe early')
  expect(lines).toContain('  topics orders, oders')
  expect(lines).toContain('  missing_topics oders')
  expect(lines.join()).not.toContain('null')
})

it('explains why a test request failed', async () => {
  const [port] = await freePorts(1)
  await cli(`add nobody http://127.0.0.1:${port}/ --topic orders`)
  expect(await cli('test nobody')).toMatchObject({
    exitCode: 1,
    notes: [
      expect.stringMatching(
        /^failed in \S+: the webhook receiver refused the connection \(connection_refused\)$/,
      ),
    ],
  })
})

it.each([
  ['add x --topic orders', 'missing webhook URL'],
  ['add x http://127.0.0.1:1/', 'missing source topic for the webhook: pass --topic'],
  ['add x http://127.0.0.1:1/ --topic orders --rate 100', 'expected a count and a duration'],
  ['add x --file /nosuch', 'file not found: /nosuch'],
  ['attempts x --since 5', 'invalid --since value'],
  ['replay x --failed', 'no webhook with this name exists'],
  ['replay x --topic orders', 'pass --since, --from-offset, --failed or --message'],
  ['replay x --from-offset 7', 'require --topic and --partition'],
  ['add x ftp://shop.example --topic orders', 'the webhook URL must start with https://'],
  ['add x shop.example --topic orders', 'invalid webhook URL'],
])('rejects "%s" with a helpful error', async (args, detail) => {
  const { exitCode, notes } = await cli(args)
  expect(exitCode).toBeGreaterThan(0)
  expect(notes.join('\n')).toContain(detail)
})
