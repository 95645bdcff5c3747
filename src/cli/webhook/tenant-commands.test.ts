import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { WebhookReceiver } from '../../../test/support/fakes/webhook-receiver.ts'
import { PortalFixture } from '../../../test/support/fixtures/portal-fixture.ts'

let fixture: PortalFixture
let receiver: WebhookReceiver
beforeAll(async () => {
  fixture = await PortalFixture.start()
  receiver = await WebhookReceiver.open()
})
afterAll(async () => {
  await fixture.broker.stop()
  await receiver.close()
})

const cli = (args: string) => runCli(fixture.broker.port, `webhook ${args} --http ${fixture.broker.httpUrl}`)

it.each(['list --prefix=', 'list --tenant=', 'set a --event-type='])(
  'rejects the empty filter of %s',
  async (args) => {
    expect(await cli(args)).toMatchObject({ exitCode: 2, notes: [expect.stringContaining('is empty')] })
  },
)

it("lists one tenant's webhooks and attempts, and prints the request of an attempt", async () => {
  for (const tenant of ['acme', 'globex']) {
    await cli(
      `add ${tenant}-1 ${receiver.url} --topic webhook-events --tenant ${tenant} --status-topic alerts`,
    )
    await fixture.sendEvent(tenant, 'invoice.paid', { to: tenant })
  }
  expect((await cli('list --tenant acme')).lines.slice(1)).toEqual([expect.stringMatching(/^acme-1 +acme /)])
  expect((await cli('describe acme-1')).lines).toContain('  status_topic alerts')
  const row = await vi.waitUntil(async () => (await cli('attempts --tenant acme')).lines[1], 10_000)
  expect(row).toContain(' acme-1 ')
  const { lines } = await cli(`attempts acme-1 --request ${row.split(' ').at(-1)}`)
  expect(lines).toContainEqual(expect.stringMatching(/^webhook-id: /))
  expect(lines.at(-1)).toContain('"to":"acme"')
  for (const args of ['attempts', 'attempts acme-1 --tenant acme']) expect((await cli(args)).exitCode).toBe(2)
})

it('creates, lists and revokes portal links', async () => {
  const [url] = (await cli('portal acme --event-type invoice.paid --ttl 5m')).lines
  const headers = { authorization: `Bearer ${url!.split('#token=')[1]}` }
  const link = await (await fetch(`${fixture.url}/api/link`, { headers })).json()
  expect(link).toMatchObject({ tenant: 'acme', event_types: ['invoice.paid'] })
  const [second] = jsonOf(await cli('portal acme --json')) as { id: string }[]
  expect((await cli('portal acme --list')).lines).toHaveLength(3)
  await cli(`portal acme --revoke=${second!.id}`)
  expect((await cli('portal acme --list')).lines).toHaveLength(2)
  await cli('portal acme --revoke-all')
  expect((await cli('portal acme --list')).notes).toEqual(['tenant acme has no valid portal links'])
})
