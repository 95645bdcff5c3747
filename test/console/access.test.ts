import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import type { AccessRulePage } from '../../sdk/javascript/src/client.ts'
import { passwordOf } from '../support/brokers/multi-auth-broker.ts'
import { type ConsolePage, MARKUP, useBrowser } from '../support/browser/console-page.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { AdminApi } from '../support/fixtures/admin-api.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const open = useBrowser()
const directory = testDirectory()
let api: AdminApi
beforeAll(async () => {
  api = await AdminApi.start({ isSecured: true, settings: { 'group.initial.rebalance.delay.ms': '0' } })
  for (const name of ['orders', 'payroll']) await cli(`millrace topic create ${name}`)
})
afterAll(() => api.stop())

async function openAs(user: string, path: string): Promise<ConsolePage> {
  const ui = await open(api.httpUrl, path)
  await ui.signIn(user, passwordOf(user))
  return ui
}

/** Runs the commands that a dialog showed, as the super user. */
async function cli(commands: string): Promise<void> {
  const file = join(directory, 'client.properties')
  const settings = [
    `http.url=${api.httpUrl}`,
    'security.protocol=SASL_PLAINTEXT',
    'sasl.mechanism=PLAIN',
    'sasl.username=admin',
    `sasl.password=${passwordOf('admin')}`,
  ]
  writeFileSync(file, settings.join('\n'))
  for (const command of commands.split('\n')) {
    const { exitCode, notes } = await runCli(
      api.brokers[0]!.port,
      `${command.replace('millrace ', '')} --command-config ${file}`,
    )
    expect(exitCode, notes.join()).toBe(0)
  }
}

async function rulesOf(principal: string): Promise<string[]> {
  const { body } = await api.call<AccessRulePage>(
    'GET',
    `/v1/access/rules?${new URLSearchParams({ principal })}`,
  )
  return body.rules.map(
    (rule) => `${rule.permission} ${rule.operation} ${rule.type} ${rule.pattern} ${rule.name} ${rule.host}`,
  )
}

async function takeSecret(ui: ConsolePage): Promise<string> {
  const secret = await ui.dialog.locator('pre').innerText()
  await ui.click('Done')
  await ui.dialog.waitFor({ state: 'hidden' })
  expect(await ui.page.content()).not.toContain(secret)
  return secret
}

test('gives a new user access to one topic, which KafkaJS can then use', async () => {
  const ui = await openAs('admin', 'access')
  expect(await ui.act('Create user', { Name: 'billing' })).toBe('millrace user create billing')
  const sasl = { mechanism: 'scram-sha-512', username: 'billing', password: await takeSecret(ui) } as const
  const kafka = new Kafka({
    brokers: [`127.0.0.1:${api.brokers[0]!.port}`],
    sasl,
    logLevel: logLevel.NOTHING,
  })
  async function produce(topic: string): Promise<void> {
    const producer = kafka.producer()
    await producer.connect()
    await producer.send({ topic, messages: [{ value: 'paid' }] }).finally(() => producer.disconnect())
  }
  await ui.click('Grant access')
  await ui.fill({ Topic: 'ordrs' })
  await ui.see('No topic with this name was found')
  await ui.fill({ Topic: 'orders', 'Consumer group': 'billing-*' })
  await ui.submit()
  await ui.see('any group that starts with billing-')
  await expect(produce('orders')).rejects.toThrow(/authoriz/)
  await ui.click('orders')
  await ui.see('Who has access')
  await ui.audit('topic-access')
  await ui.click('Grant access')
  await ui.fill({ User: 'billing' })
  await ui.audit('access-grant')
  await ui.click('Produce', ui.dialog)
  expect(await ui.submit()).toBe('millrace acl add User:billing --allow write --topic orders')
  await produce('orders')
  await expect(produce('payroll')).rejects.toThrow(/authoriz/)
  const consumer = kafka.consumer({ groupId: 'billing-1', maxWaitTimeInMs: 50 })
  onTestFinished(() => consumer.disconnect())
  const received: string[] = []
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => void received.push(`${message.value}`) })
  await expect.poll(() => received, { timeout: 20_000 }).toEqual(['paid'])
})

test('adds and removes exactly the ACLs that its CLI commands do', async () => {
  const ui = await openAs('admin', 'access?tab=acls&principal=etl')
  await ui.click('Grant access')
  await ui.click('Both')
  await ui.dialog.getByText('More options').click()
  await ui.fill({
    User: 'etl',
    Topic: 'raw*',
    'Consumer group': '*',
    'Transactional ID': 'tx',
    'Client IP address': '10.0.0.7',
  })
  const allow = await ui.submit()
  await ui.click('Grant access')
  await ui.click('Custom')
  await ui.fill({ User: 'etl', read: true, 'Resource type': 'cluster', alter: true, Effect: 'Deny' })
  const deny = await ui.submit()
  const expected = [
    'deny alter cluster literal kafka-cluster *',
    'allow read group literal * 10.0.0.7',
    'allow read topic prefixed raw 10.0.0.7',
    'allow write topic prefixed raw 10.0.0.7',
    'allow write transactional-id literal tx 10.0.0.7',
  ]
  expect(await rulesOf('User:etl')).toEqual(expected)
  await ui.see('deny', ui.row('the cluster'))
  await ui.audit('access-acls')
  await ui.fill(
    {
      'Select all': true,
      'Select allow User:etl write on any topic that starts with raw from 10.0.0.7': false,
    },
    ui.page,
  )
  const remove = await ui.act(
    'Remove',
    { 'Type remove to confirm': 'remove' },
    ui.page.getByRole('group', { name: 'Selected rows' }),
  )
  expect(await rulesOf('User:etl')).toEqual([expected[3]])
  await cli(`${allow}\n${deny}`)
  expect(await rulesOf('User:etl')).toEqual(expected)
  await cli(remove)
  expect(await rulesOf('User:etl')).toEqual([expected[3]])
})

test('manages a role and a user with hostile names, and lists what a deletion leaves', async () => {
  const user = `${MARKUP}/?#%`
  await api.call('POST', '/v1/users', { name: user, password: 'old' })
  const ui = await openAs('admin', 'access?tab=roles')
  await cli(await ui.act('Create role', { Name: MARKUP }))
  await ui.see('No members')
  await ui.act('Grant access', { Topic: 'reports', 'Consumer group': 'analysts' })
  await cli(await ui.act('Add member', { User: user }))
  await ui.audit('access-role')
  await ui.click('Roles')
  await ui.audit('access-roles')
  await ui.click('Users')
  await ui.audit('access-users')
  await ui.click(user)
  await ui.see(`Role:${MARKUP}`, ui.row('reports'))
  await ui.audit('access-user')
  await ui.act('Revoke role')
  await ui.see('No matching ACLs')
  await ui.act('Add role', { Role: MARKUP })
  expect(await ui.act('Change password', { Password: passwordOf(user) })).toBe(
    `millrace user passwd '${user}'`,
  )
  await ui.click('Done')
  expect((await api.call('GET', '/v1/api-keys', undefined, user)).status).toBe(200)
  await ui.act('Delete user', { 'Type 1 user to confirm': '1 user' })
  await ui.click('Review roles')
  await ui.see('This user has no password')
  await ui.click(MARKUP)
  await ui.act('Delete role', { 'Type 1 role to confirm': '1 role' })
  expect(await rulesOf(`Role:${MARKUP}`)).toEqual([])
})

test('shows a scoped API key once, and revokes it', async () => {
  const ui = await openAs('admin', 'access?tab=api-keys')
  await ui.click('Create API key')
  await ui.fill({ Description: MARKUP, 'Restrict the scope': true, 'Resource name': 'ord*' })
  await ui.fill({ 'Your password': passwordOf('admin') })
  await ui.audit('access-key-create')
  const command = await ui.submit()
  expect(command).not.toContain(passwordOf('admin'))
  const token = await takeSecret(ui)
  const read = async (topic: string) =>
    (await api.call('GET', `/v1/topics/${topic}`, undefined, { token })).status
  const { body } = await api.call<{ expires_at: string }>('GET', '/v1/me', undefined, { token })
  expect((Date.parse(body.expires_at) - Date.now()) / 86_400_000).toBeCloseTo(90, 1)
  expect([await read('orders'), await read('payroll')]).toEqual([200, 403])
  await ui.see('read on any topic that starts with ord', ui.row(MARKUP))
  await ui.audit('access-keys')
  await ui.act('Revoke', { 'Type revoke to confirm': 'revoke' }, ui.row(MARKUP))
  expect(await read('orders')).toBe(401)
  await cli(command)
})

test('leads from a denial in the audit log to the missing ACL', async () => {
  const write = async () =>
    (await api.call('POST', '/v1/topics/payroll/records', { value: 'x' }, 'bob')).status
  expect(await write()).toBe(403)
  const ui = await openAs('admin', 'access?tab=audit-log')
  await ui.see('denied', ui.row('bob').filter({ hasText: 'payroll' }))
  await ui.audit('access-audit')
  await ui.fill({ User: 'bob', Kind: 'Resource access', Outcome: 'Denied' }, ui.page)
  await expect.poll(() => ui.page.locator('tbody tr').count(), { timeout: 20_000 }).toBe(1)
  await ui.click('Explain')
  await ui.see('Denied: write on topic payroll for bob')
  await ui.act('Grant access', {}, ui.page.locator('.notice'))
  await ui.see('This ACL allows it')
  await ui.see('payroll', ui.row('User:bob'))
  await ui.audit('access-check')
  expect(await write()).toBeLessThan(300)
  await ui.goto('access/admin')
  await ui.see('This user is in super.users')
})

test('names missing permissions without a denied request, and lets any user create a key', async () => {
  const ui = await openAs('alice', 'access')
  await ui.see('You need the describe permission on the cluster')
  await ui.click('Audit log')
  await ui.see('You need the read permission on topic __audit')
  await ui.click('API keys')
  await ui.act('Create API key', { 'Your password': passwordOf('alice') })
  expect(await takeSecret(ui)).toMatch(/^mr_/)
})

test('a session that began with an API key cannot set a password', async () => {
  const ui = await open(api.httpUrl, 'access')
  await ui.signIn((await api.call<{ key: string }>('POST', '/v1/api-keys', {})).body.key)
  await ui.page.getByTitle('An API key cannot create credentials').waitFor()
  ui.allowFailures(403)
  const headers = (await ui.page.waitForRequest(/v1\/users/)).headers()
  const request = {
    method: 'PUT',
    headers: { ...headers, 'content-type': 'application/json' },
    body: '{"password":"x"}',
  }
  expect(
    await ui.page.evaluate(async (init) => (await fetch('/v1/users/admin/password', init)).text(), request),
  ).toContain('an API key cannot set passwords')
})

test('asks twice for your own new password, and ends your session', async () => {
  await api.call('POST', '/v1/users', { name: 'operator', password: passwordOf('operator') })
  await cli('millrace acl add operator --allow alter --cluster')
  const ui = await openAs('operator', 'access/operator')
  await ui.click('Change password')
  await ui.fill({ Password: 'renewed', 'Repeat password': 'mistyped' })
  await ui.click('Change password', ui.dialog)
  await ui.see('The passwords do not match')
  await ui.fill({ 'Repeat password': 'renewed' })
  ui.allowFailures(401)
  await ui.submit()
  await ui.signIn('operator', 'renewed')
  await ui.see('Effective ACLs')
})

test.each([
  ['Authentication is off', 'millrace security init', false],
  ['ACLs are not enforced', 'super.users=User:admin', true],
])('explains "%s" and the fix', async (title, fix, isSecured) => {
  const other = await AdminApi.start({ isSecured, settings: { 'authorizer.class.name': '' } })
  onTestFinished(() => other.stop())
  const ui = await open(other.httpUrl, 'access?tab=acls')
  if (isSecured) await ui.signIn('admin', passwordOf('admin'))
  else await ui.page.getByText('Enable TLS, passwords and ACLs').click()
  for (const text of [title, fix, 'ACLs and roles are off']) await ui.see(text)
  await ui.audit(isSecured ? 'access-no-acls' : 'access-open')
})
