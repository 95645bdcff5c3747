import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { MetadataSecurityStore } from '../../../src/broker/auth/metadata-security-store.ts'
import { LINK_DEFINITION, linkOf } from '../../../src/broker/metadata/links.ts'
import { alterConfigsCommand } from '../../../src/broker/metadata/metadata-command.ts'
import { mirrorOf } from '../../../src/broker/options/mirror-configs.ts'
import { deleteTopic } from '../../../src/kafka-client/admin/topic-admin.ts'
import { Cluster } from '../../../src/kafka-client/cluster.ts'
import type { Operation } from '../../../src/model/security/access-control.ts'
import { AclAuthorizer } from '../../../src/security/acl/acl-authorizer.ts'
import { AuditLog } from '../../../src/security/audit/audit-log.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const LOGIN = { mechanism: 'scram-sha-256', username: 'admin', password: passwordOf('admin') }
const OPEN = { 'allow.everyone.if.no.acl.found': 'true' }

type Options = Parameters<typeof LinkedCluster.start>[0]

const metadataOf = ({ api }: LinkedCluster) => api.brokers[0]!.broker.mirrors.dependencies.metadata

const authorizers = new WeakMap<LinkedCluster, AclAuthorizer>()

async function start(source: Options = {}, mirror: Options = {}) {
  const [a, b] = await Promise.all([
    LinkedCluster.start({ isSecured: true, ...source }),
    LinkedCluster.start({ isSecured: true, ...mirror }),
  ])
  const options = { superUsers: new Set<string>(), isAllowedIfNoAcl: mirror.settings === OPEN }
  authorizers.set(b, new AclAuthorizer(new MetadataSecurityStore(metadataOf(b)), options))
  return [a, b] as const
}

/** Parses `PRINCIPAL PERMISSION OPERATION TOPIC`. */
function aclOf(text: string) {
  const [principal = '', permission = '', operation = '', name = ''] = text.split(' ')
  return { principal, permission, operation, name, type: 'topic', pattern: 'literal' }
}

async function call({ api }: LinkedCluster, method: string, path: string, body?: object) {
  const response = await api.call(method, `/v1/${path}`, body)
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300)
  return response.body
}

const grant = (cluster: LinkedCluster, ...acls: string[]) =>
  call(cluster, 'POST', 'access/rules', { rules: acls.map(aclOf) })
const revoke = (cluster: LinkedCluster, acl: string) =>
  call(cluster, 'DELETE', `access/rules?${new URLSearchParams(aclOf(acl))}`)

async function addRole(cluster: LinkedCluster, role: string, ...users: string[]): Promise<void> {
  await call(cluster, 'PUT', `access/roles/${role}`)
  for (const user of users) await call(cluster, 'PUT', `access/roles/${role}/members/${user}`)
}

async function link(source: LinkedCluster, mirror: LinkedCluster, attach = false): Promise<void> {
  await call(mirror, 'PUT', 'links/l', {
    bootstrap: [source.address],
    topics: ['*'],
    copy_acls: true,
    login: LOGIN,
    attach,
  })
  await eventually(async () => expect((await mirror.status()).sync_age_seconds).not.toBeNull())
}

function promote(cluster: LinkedCluster) {
  return eventually(async () => {
    const result = await call(cluster, 'POST', 'links/l/promote', { quiet_ms: 0 })
    expect(result).toMatchObject({ is_complete: true })
    return result
  })
}

/** Returns the users who have a permission on a topic. */
function usersWith(cluster: LinkedCluster, operation: Operation, topic: string): string[] {
  return ['ann', 'bob', 'eve'].filter((name) =>
    authorizers
      .get(cluster)!
      .allows({ principal: { name, scope: null }, clientHost: '10.0.0.1' }, operation, 'topic', topic),
  )
}

it("copies roles apart from this cluster's, and follows their members", async () => {
  const [a, b] = await start()
  await Promise.all([a.create('payroll'), a.create('orders')])
  await addRole(a, 'staff', 'ann', 'eve')
  await addRole(a, 'contractors', 'eve')
  await grant(a, 'Role:staff allow read *', 'Role:contractors deny read payroll')
  await addRole(b, 'staff', 'bob')
  await grant(b, 'Role:staff allow read own')
  await link(a, b)
  const readers = () => ['payroll', 'orders', 'own'].map((topic) => usersWith(b, 'read', topic))
  expect(readers()).toEqual([['ann'], ['ann', 'eve'], ['bob']])
  await call(a, 'DELETE', 'access/roles/staff/members/ann')
  await call(a, 'DELETE', 'access/roles/contractors')
  await b.nextRound()
  expect(readers()).toEqual([['eve'], ['eve'], ['bob']])
  expect((await call(b, 'GET', 'access/roles'))['roles']).toEqual([
    { name: 'staff', members: ['bob'] },
    { name: 'staff@l', members: ['eve'] },
  ])
})

it('withholds the allow rules that a missing deny rule limits, and copies the other topics', async () => {
  const [a, b] = await start()
  await Promise.all([a.create('payroll'), a.create('orders')])
  await addRole(a, 'contractors', 'eve')
  await addRole(b, 'contractors@l')
  await grant(a, 'User:* allow read *', 'Role:contractors deny read payroll')
  await link(a, b)
  await b.expectProblem('payroll', /deny read for Role:contractors' cannot be copied/)
  expect([usersWith(b, 'read', 'payroll'), usersWith(b, 'read', 'orders')]).toEqual([
    [],
    ['ann', 'bob', 'eve'],
  ])
  await call(b, 'DELETE', 'access/roles/contractors@l')
  await b.nextRound()
  expect(usersWith(b, 'read', 'payroll')).toEqual(['ann', 'bob'])
})

it('revokes allow rules, and creates no topic, while the metadata rejects deny rules', async () => {
  const [a, b] = await start()
  await a.create('payroll')
  await grant(a, 'User:* allow read payroll')
  await link(a, b)
  const { change } = MetadataSecurityStore.prototype
  const spy = vi.spyOn(MetadataSecurityStore.prototype, 'change').mockImplementation(async function (
    this: MetadataSecurityStore,
    changes,
  ) {
    return JSON.stringify(changes).includes('"deny|read","link')
      ? changes.map(() => 'full')
      : change.call(this, changes)
  })
  onTestFinished(() => spy.mockRestore())
  await grant(a, 'User:eve deny read *')
  await a.create('new')
  await b.expectProblem('payroll', /was not stored/)
  await b.expectProblem('new', /created when its deny rules/)
  expect([usersWith(b, 'read', 'payroll'), await b.topics()]).toEqual([[], ['payroll']])
})

it("copies a new group's offsets only when it has stored the group's deny rules", async () => {
  const [a, b] = await start()
  await a.create('orders', 2)
  await call(a, 'POST', 'access/rules', { rules: [{ ...aclOf('User:eve deny read *'), type: 'group' }] })
  await a.commit('old', 'orders', 1)
  await link(a, b)
  await b.expectOffsets('old', { orders: 1 })
  const spy = vi
    .spyOn(MetadataSecurityStore.prototype, 'change')
    .mockImplementation(async (changes) => changes.map(() => 'full'))
  onTestFinished(() => spy.mockRestore())
  for (const group of ['*', 'new', 'old']) await a.commit(group, 'orders', 2)
  await b.expectProblem('new', /was not stored/)
  await b.expectOffsets('old', { orders: 2 })
  expect(await b.offsets('new')).toEqual({})
  await b.expectProblem('new', /when its deny rules/)
  spy.mockRestore()
  await b.expectOffsets('new', { orders: 2 })
  expect(JSON.stringify(await promote(b))).toContain('no ACL can name')
  expect(await b.offsets('*')).toEqual({})
})

it('has the deny rules before it creates a topic, and reports a local wildcard rule', async () => {
  const [a, b] = await start()
  await grant(a, 'User:eve deny read payroll')
  await grant(b, 'User:* allow read *')
  await link(a, b)
  const metadata = metadataOf(b)
  const readers = new Set<string>()
  metadata.subscribe(() => {
    if (metadata.image.topics.has('payroll')) readers.add(usersWith(b, 'read', 'payroll').join())
  })
  await a.create('payroll', 1)
  await b.expectProblem('payroll', /local ACL 'allow read for User:\*' on topic '\*' can grant more/)
  expect([...readers]).toEqual(['ann,bob'])
})

it.each([
  [{}, OPEN, []],
  [OPEN, OPEN, ['ann', 'bob', 'eve']],
  [OPEN, {}, []],
])('opens a topic without ACLs only if both clusters do: %j, %j', async (source, mirror, readers) => {
  const [a, b] = await start({ settings: source }, { settings: mirror })
  await a.create('orders')
  await link(a, b)
  expect(usersWith(b, 'read', 'orders')).toEqual(readers)
  const result = JSON.stringify(await promote(b))
  expect(result.includes('no ACL allows producers')).toBe(readers.length === 0)
})

it('removes the copies of a deleted mirror, which a local topic of that name would inherit', async () => {
  const [a, b] = await start()
  await a.create('orders')
  await grant(a, 'User:eve allow all orders')
  await link(a, b)
  for (const cluster of [a, b]) await call(cluster, 'DELETE', 'topics/orders')
  await eventually(async () => expect(usersWith(b, 'read', 'orders')).toEqual([]))
})

it('removes the copies of a group that the link excludes', async () => {
  const [a, b] = await start()
  const rules = ['shop', 'local'].map((name) => ({ ...aclOf(`User:ann allow read ${name}`), type: 'group' }))
  await call(a, 'POST', 'access/rules', { rules })
  await link(a, b)
  const value = JSON.stringify({ ...linkOf(metadataOf(b).image, 'l'), excludedGroups: ['loc*'] })
  const changes = [{ name: LINK_DEFINITION, operation: 'set', value }] as const
  await metadataOf(b).submit(alterConfigsCommand([{ resource: 'link', name: 'l', replace: true, changes }]))
  await eventually(async () =>
    expect((await call(b, 'GET', 'access/rules'))['rules']).toMatchObject([{ name: 'shop' }]),
  )
})

/** Links two clusters with the topics `orders` and `other`, to which ann and bob may write, and eve may not. */
async function linkWithProducers() {
  const [a, b] = await start()
  await Promise.all([a.create('orders', 1), a.create('other', 1)])
  await addRole(a, 'staff', 'bob', 'eve')
  await grant(a, 'User:ann allow write *', 'Role:staff allow all *', 'User:eve deny write *')
  await link(a, b)
  return [a, b] as const
}

const commandConfig = join(testDirectory(), 'client.properties')
beforeAll(() =>
  writeFile(
    commandConfig,
    `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=${LOGIN.password}\n`,
  ),
)

/** Runs `millrace link ARGS` as the super user, and resolves to its output. */
async function runLink({ api }: LinkedCluster, args: string): Promise<string> {
  const { port, httpUrl } = api.brokers[0]!
  const { exitCode, out, notes } = await runCli(
    port,
    `link ${args} --http ${httpUrl} --command-config ${commandConfig}`,
  )
  expect(exitCode, notes.join()).toBe(0)
  return [...notes, out].join('\n')
}

const writers = (cluster: LinkedCluster) =>
  ['orders', 'other'].map((topic) => usersWith(cluster, 'write', topic).join())

it('lists the write rules at a promotion, and grants them only on request, also afterwards', async () => {
  const [, b] = await linkWithProducers()
  expect([writers(b), usersWith(b, 'delete', 'orders')]).toEqual([
    ['', ''],
    ['bob', 'eve'],
  ])
  expect(await runLink(b, 'promote l --dry-run --grant-writes')).toContain(
    'pending: write on topic orders for User:ann',
  )
  expect(await runLink(b, 'promote l --quiet-period 0s')).toMatch(
    /pending: write on topic other for Role:staff@l.*--grant-writes/s,
  )
  expect(writers(b)).toEqual(['', ''])
  await revoke(b, 'Pending:User:ann allow write other')
  await grant(b, 'Pending:User:ann allow write other')
  expect(await runLink(b, 'promote l --grant-writes')).toContain(
    'granted: write on topic orders for User:ann',
  )
  expect(writers(b)).toEqual(['ann,bob', 'bob'])
  await revoke(b, 'User:ann allow write orders')
  expect(await call(b, 'POST', 'links/l/promote', { grant_writes: true })).toMatchObject({ write_rules: [] })
  expect(writers(b)).toEqual(['bob', 'bob'])
})

it('grants the writes of the last sync in a failover, without the source and after a restart', async () => {
  const [a, b] = await linkWithProducers()
  await revoke(a, 'User:ann allow write *')
  await b.nextRound()
  await a.api.stop()
  await b.api.brokers[0]!.restart()
  const options = { superUsers: new Set<string>(), isAllowedIfNoAcl: false }
  authorizers.set(b, new AclAuthorizer(new MetadataSecurityStore(metadataOf(b)), options))
  const audited = vi.spyOn(AuditLog.prototype, 'recordChange')
  onTestFinished(() => audited.mockRestore())
  const request = { grant_writes: true }
  await grant(b, 'User:alice allow all *')
  expect(await b.api.call('POST', '/v1/links/l/failover', request, 'alice')).toMatchObject({ status: 403 })
  await call(b, 'POST', 'links/l/failover', { topics: ['orders'] })
  expect(await call(b, 'POST', 'links/l/failover', { ...request, topics: ['orders'] })).toMatchObject({
    write_rules: [{ topic: 'orders', principal: 'Role:staff@l', host: '*', is_granted: true }],
  })
  expect(writers(b)).toEqual(['bob', ''])
  expect(audited).toHaveBeenCalledWith(expect.objectContaining({ listenerName: 'HTTP' }), 'GrantLinkWrites', [
    'l',
    'topic|literal|Role:staff@l|*|orders|allow|write',
  ])
})

it.each(['resumed', 'paused'])(
  "grants nothing on a local topic that took a mirror's name, if the link is %s",
  async (state) => {
    const [, b] = await linkWithProducers()
    await runLink(b, 'pause l')
    await deleteTopic(b.kafka, 'other')
    await runLink(b, 'alter l --exclude other')
    await b.create('other')
    if (state === 'resumed') {
      await runLink(b, 'resume l')
      await eventually(async () => expect(usersWith(b, 'read', 'other')).toEqual([]))
    }
    await call(b, 'POST', 'links/l/failover', { grant_writes: true })
    expect(writers(b)).toEqual(['ann,bob', ''])
  },
)

it('keeps the ACLs of a topic that a deleted link with its name has promoted', async () => {
  const [a, b] = await linkWithProducers()
  await call(b, 'POST', 'links/l/failover', { grant_writes: true })
  const readers = usersWith(b, 'read', 'orders')
  await runLink(b, 'delete l')
  await a.create('later')
  await call(b, 'PUT', 'links/l', {
    bootstrap: [a.address],
    topics: ['later'],
    copy_acls: true,
    login: LOGIN,
  })
  await runLink(b, 'alter l --exclude other')
  await b.nextRound()
  expect(readers).not.toEqual([])
  expect(usersWith(b, 'read', 'orders')).toEqual(readers)
})

it('grants nothing for a promotion that is not complete', async () => {
  const [a, b] = await linkWithProducers()
  await a.api.stop()
  await b.expectStatus({ mirror_topics: [{ state: 'unavailable' }, { state: 'unavailable' }] })
  expect(await call(b, 'POST', 'links/l/promote', { grant_writes: true })).toMatchObject({
    is_complete: false,
  })
  expect(writers(b)).toEqual(['', ''])
})

it.each([
  [
    'deletes the allow rules',
    /no ACL allows producers/,
    async (a: LinkedCluster) => {
      for (const acl of ['User:ann allow write *', 'Role:staff allow all *']) await revoke(a, acl)
    },
  ],
  [
    'adds deny rules',
    /can lock out/,
    (a: LinkedCluster) => grant(a, 'User:ann deny write *', 'Role:staff deny write *'),
  ],
])(
  'follows the source, and warns, if the operator %s to stop the producers',
  async (_, warning, stopWrites) => {
    const [a, b] = await linkWithProducers()
    await stopWrites(a)
    expect(await runLink(b, 'promote l --quiet-period 0s --grant-writes')).toMatch(warning)
    expect(writers(b)).toEqual(['', ''])
  },
)

it('keeps the write rules if the operator ends the copy of ACLs before stopping the producers', async () => {
  const [a, b] = await linkWithProducers()
  await runLink(b, 'alter l --no-acls')
  await revoke(a, 'User:ann allow write *')
  await grant(a, 'Role:staff deny write *')
  await runLink(b, 'promote l --quiet-period 0s --grant-writes')
  expect(writers(b)).toEqual(['ann,bob', 'ann,bob'])
})

it('grants writes in a cluster that is fenced for a failback', async () => {
  const [a, b] = await start()
  await a.create('orders', 1)
  await grant(a, 'User:ann allow write orders')
  await call(b, 'PUT', 'cluster/fence', { reason: 'failback', allow_links: true })
  await link(a, b)
  await runLink(b, 'promote l --quiet-period 0s --grant-writes')
  expect(usersWith(b, 'write', 'orders')).toEqual(['ann'])
})

it("does not give a mirror's records to the users of a new source topic with its name", async () => {
  const [a, b] = await start()
  await a.create('payroll', 1)
  await grant(a, 'User:ann allow read payroll', 'User:bob allow read payroll')
  await link(a, b)
  await call(a, 'DELETE', 'topics/payroll')
  await a.create('payroll')
  await b.expectProblem('payroll', /created it again/)
  await grant(a, 'User:eve allow read payroll')
  await revoke(a, 'User:bob allow read payroll')
  await b.nextRound()
  expect(usersWith(b, 'read', 'payroll')).toEqual(['ann'])
})

it('does not open a mirror when an open source deletes the topic and its ACLs', async () => {
  const [a, b] = await start({ settings: OPEN }, { settings: OPEN })
  await a.create('payroll', 1)
  await grant(a, 'User:ann allow read payroll')
  await link(a, b)
  await call(a, 'DELETE', 'topics/payroll')
  await revoke(a, 'User:ann allow read payroll')
  await b.nextRound()
  expect(usersWith(b, 'read', 'payroll')).toEqual([])
})

it('has the deny rules before it attaches a topic', async () => {
  const [a, b] = await start()
  await Promise.all([a.create('payroll', 1), b.create('payroll')])
  await grant(a, 'User:eve deny read payroll')
  await grant(b, 'User:* allow read payroll')
  const metadata = metadataOf(b)
  const readers = new Set<string>()
  metadata.subscribe(() => {
    if (mirrorOf(metadata.image.topics.get('payroll')!.configs) !== null)
      readers.add(usersWith(b, 'read', 'payroll').join())
  })
  await link(a, b, true)
  expect([...readers]).toEqual(['ann,bob'])
})

it('reports an outage that starts while a round lists the groups', async () => {
  const [a, b] = await start()
  await link(a, b)
  const { sendToNode } = Cluster.prototype
  let stopping: Promise<void> | undefined
  const spy = vi.spyOn(Cluster.prototype, 'sendToNode').mockImplementation(async function (
    this: Cluster,
    ...args
  ) {
    if (args[1] === 'ListGroups') stopping ??= a.api.stop()
    await stopping
    return sendToNode.apply(this, args)
  })
  onTestFinished(() => spy.mockRestore())
  await b.expectProblem('l', /failed to copy ACLs/)
})
