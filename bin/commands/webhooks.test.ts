import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { freePorts } from '../../test/support/free-ports.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { testDirectory } from '../../test/support/test-directory.ts'
import { WebhookRig } from '../../test/support/webhook-rig.ts'

let rig: WebhookRig
beforeAll(async () => {
  rig = await WebhookRig.start('orders')
})
afterAll(() => rig.stop())

const say = (words: string) => sayTo(rig.broker.port, `webhook ${words} --http ${rig.broker.httpUrl}`)

it('webhooks are added, shown, paused, resumed and deleted', async () => {
  expect((await say('list')).notes).toEqual(['no webhooks found'])
  const url = `${rig.receiver.url}/shop`
  const added = await say(`add shop ${url} --topic orders --rate 100/1s --header X-Shop=1`)
  expect(added.notes[0]).toBe(`created webhook shop: delivers orders to ${url}`)
  expect(added.notes.join(' ')).toContain('not shown again')
  expect(added.lines).toEqual([expect.stringMatching(/^whsec_/)])
  const filter = '--match region=eu --match region=us --event-type order.* --ordering key'
  const changed = await say(`add shop ${url} --topic orders ${filter} --retry long --from-beginning`)
  expect(changed).toMatchObject({ notes: [`updated webhook shop: delivers orders to ${url}`], lines: [] })
  expect(jsonOf(await say('describe shop --json'))).toMatchObject([
    {
      id: 'shop',
      url,
      topics: ['orders'],
      event_types: ['order.*'],
      filter: [{ header: 'region', in: ['eu', 'us'] }],
      ordering: 'key',
      retry: { profile: 'long' },
      starts_at: 'earliest',
    },
  ])
  expect((await say('describe shop')).lines).toContain(`  url ${url}`)
  expect((await say('pause shop')).notes).toEqual(['paused webhook shop'])
  expect((await say('list')).lines[1]).toMatch(/^shop +orders +http\S+ +paused/)
  expect((await say('resume shop')).notes).toEqual(['resumed webhook shop'])
  expect((await say('delete shop')).notes).toEqual(['deleted webhook shop'])
  expect(await say('delete shop')).toMatchObject({
    exitCode: 3,
    notes: ['error: no webhook with this name exists'],
  })
})

it('a file has the whole webhook, and options count before it', async () => {
  const file = join(await testDirectory(), 'hook.json')
  await writeFile(
    file,
    JSON.stringify({ url: `${rig.receiver.url}/file`, topics: ['orders'], concurrency: 7 }),
  )
  const [shown] = jsonOf(await say(`add file --file ${file} --concurrency 3 --json`))
  expect(shown).toMatchObject({ id: 'file', url: `${rig.receiver.url}/file`, concurrency: 3 })
  const { secrets } = shown as { secrets: object[] }
  expect(jsonOf(await say('rotate file --grace 2h --json'))).toMatchObject([
    { secrets: [{ until: null }, {}] },
  ])
  const rotated = await say('rotate file')
  expect(rotated.notes[0]).toMatch(
    /^rotated the secret of webhook file; requests are also signed with the previous secret until \d{4}-/,
  )
  expect(secrets).toHaveLength(1)
  const { lines } = await say('rotate file --secret whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw')
  expect(lines).toEqual([])
})

it('examples are sent, and records again; attempts tell of these', async () => {
  await say(`add sent ${rig.receiver.url}/sent --topic orders`)
  rig.receiver.answer = () => ({ status: 201, body: 'thanks' })
  expect(await say('test sent')).toMatchObject({
    exitCode: 0,
    notes: [expect.stringMatching(/^delivered in \S+: the webhook receiver responded with HTTP 201$/)],
    lines: ['thanks'],
  })
  rig.receiver.answer = () => ({ status: 500 })
  expect(await say('test sent --body x')).toMatchObject({
    exitCode: 1,
    notes: [expect.stringMatching(/^failed in \S+: the webhook receiver responded with HTTP 500$/)],
  })
  rig.receiver.answer = () => ({})
  const offset = await rig.produce('orders', 'a', 'b')
  const [last] = await rig.attempts('sent', 2)
  const { lines } = await say('attempts sent --since 1h --state delivered')
  expect(lines[0]).toMatch(/^TIME +MESSAGE +SOURCE +ATTEMPT +STATE +RESPONSE +DURATION$/)
  expect(lines.slice(1).join('\n')).toContain(`orders/0@${offset}`)
  expect((await say('attempts sent --count 1')).lines).toHaveLength(2)
  expect((await say('replay sent --since 1h')).notes).toEqual([
    `replaying up to ${offset + 2} records to webhook sent; its filters still apply, so fewer may be delivered`,
  ])
  expect((await say(`replay sent --message ${last!.message}`)).notes).toEqual([
    'replaying 1 record to webhook sent',
  ])
  expect((await say('replay sent --failed')).notes).toEqual(['no records to replay to the webhook'])
})

it('whoever names a topic that is not there is told so, and gets its records when it is', async () => {
  const { notes } = await say(`add early ${rig.receiver.url}/early --topic orders --topic oders`)
  expect(notes[1]).toBe('topic oders does not exist yet; webhook delivery starts when it is created')
  const { lines } = await say('describe early')
  expect(lines).toContain('  topics orders, oders')
  expect(lines).toContain('  missing_topics oders')
  expect(lines.join()).not.toContain('null')
})

it('a test says why it has failed, in words', async () => {
  const [port] = await freePorts(1)
  await say(`add nobody http://127.0.0.1:${port}/ --topic orders`)
  expect(await say('test nobody')).toMatchObject({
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
  ['add x http://127.0.0.1:1/ --topic orders --rate 100', 'expected a request count and a duration'],
  ['add x --file /nosuch', 'cannot read /nosuch'],
  ['attempts x --since 5', 'invalid --since value'],
  ['replay x --failed', 'no webhook with this name exists'],
  ['replay x --topic orders', 'pass --since, --from-offset, --failed or --message'],
  ['replay x --from-offset 7', 'require --topic and --partition'],
  ['add x ftp://shop.example --topic orders', 'the webhook URL must start with https://'],
  ['add x shop.example --topic orders', 'invalid webhook URL'],
])('%s is refused with what to do', async (words, detail) => {
  const { exitCode, notes } = await say(words)
  expect(exitCode).toBeGreaterThan(0)
  expect(notes.join('\n')).toContain(detail)
})
