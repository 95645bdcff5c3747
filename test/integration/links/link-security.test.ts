import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { LinkQueries, mirrorReportsOf } from '../../../src/broker/erasure/link-queries.ts'
import { erasuresOf } from '../../../src/broker/erasure/stored-erasure.ts'
import { LINK_DEFINITION } from '../../../src/broker/metadata/links.ts'
import { alterConfigsCommand } from '../../../src/broker/metadata/metadata-command.ts'
import { alterConfigs } from '../../../src/kafka-client/admin/config-admin.ts'
import { throwOnError } from '../../../src/kafka-client/client-error.ts'
import { openNegotiated } from '../../../src/kafka-client/connection/version-negotiation.ts'
import { PRIVATE_APIS } from '../../../src/protocol/api.ts'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { readFileIfExists } from '../../../src/storage/files/file-system.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { passwordOf } from '../../support/brokers/multi-auth-broker.ts'
import { runCli } from '../../support/clients/run-cli.ts'
import { tlsMaterial } from '../../support/data/tls-material.ts'
import { eventually, LinkedCluster } from '../../support/fixtures/linked-cluster.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const SECURED = { isSecured: true }
const LOGIN = { mechanism: 'scram-sha-256', username: 'admin', password: passwordOf('admin') }
const problem = (status: number, detail: RegExp) => ({
  status,
  body: { detail: expect.stringMatching(detail) },
})

/** Parses `USER PERMISSION OPERATION TYPE NAME`, where the name may end in `*`. */
function aclOf(text: string) {
  const [user, permission = '', operation = '', type = '', name = 'kafka-cluster'] = text.split(' ')
  const isPrefix = name.length > 1 && name.endsWith('*')
  return {
    principal: `User:${user}`,
    permission,
    operation,
    type,
    name: isPrefix ? name.slice(0, -1) : name,
    pattern: isPrefix ? 'prefixed' : 'literal',
  }
}

async function grant({ api }: LinkedCluster, ...acls: string[]): Promise<void> {
  expect((await api.call('POST', '/v1/access/rules', { rules: acls.map(aclOf) })).status).toBeLessThan(300)
}

async function revoke({ api }: LinkedCluster, acl: string): Promise<void> {
  const query = new URLSearchParams(aclOf(acl))
  expect((await api.call('DELETE', `/v1/access/rules?${query}`)).body['rules']).toHaveLength(1)
}

/** Connects as bob, and uses the private APIs although the broker does not advertise them to this client. */
async function connectAsBob({ api }: LinkedCluster) {
  const connection = await (await api.kafka('bob')).anyConnection()
  expect(connection.supports('ListLinkErasures')).toBe(false)
  connection.setVersions(new Map(PRIVATE_APIS.map(({ apiKey }) => [apiKey, { min: 0, max: 0 }])))
  return connection
}

async function listAcls({ api }: LinkedCluster): Promise<string[]> {
  const { rules } = (await api.call<{ rules: ReturnType<typeof aclOf>[] }>('GET', '/v1/access/rules')).body
  return rules
    .map(
      ({ principal, permission, operation, type, name, pattern }) =>
        `${principal.replace('User:', '')} ${permission} ${operation} ${type} ${name}${pattern === 'prefixed' ? '*' : ''}`,
    )
    .sort()
}

it('keeps a password only for the same servers and owner, and never returns, stores or audits it in clear', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(SECURED), LinkedCluster.start(SECURED)])
  await a.create('orders', 1)
  await grant(b, 'alice allow alter cluster', 'alice allow all topic *')
  const { password, ...login } = LOGIN
  const put = (changes: object, as = 'admin') =>
    b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics: ['orders'], login, ...changes }, as)
  expect(await put({ login: { ...login, password: 'wrong' } })).toMatchObject(
    problem(409, /cannot read the source: .*(authenticat|password)/i),
  )
  expect(await put({ login: { ...LOGIN, username: 'bob', password: passwordOf('bob') } })).toMatchObject(
    problem(409, /may not describe it/),
  )
  const created = await put({ login: LOGIN })
  expect(created).toMatchObject({ status: 200, body: { login, owner: 'admin' } })
  await b.expectStatus({ state: 'mirroring', lag_records: 0 })
  expect(await put({ bytes_per_second_max: 1000 })).toMatchObject({ status: 200 })
  for (const changes of [
    { bootstrap: [a.address, 'evil:1'] },
    { tls: {} },
    { services: { urls: ['http://evil'] } },
    { login: { ...login, mechanism: 'plain' } },
  ])
    expect(await put(changes)).toMatchObject(problem(400, /login.password is required/))
  expect(await put({ topics: ['*'] }, 'alice')).toMatchObject(problem(400, /login.password is required/))
  // Only the source can confirm a guess of the password.
  await a.api.call('PUT', `/v1/users/${login.username}/password`, { password: 'another password' })
  expect(await put({ login: LOGIN, bytes_per_second_max: 2000 })).toMatchObject({ status: 409 })
  expect(await put({ bytes_per_second_max: 2000 })).toMatchObject({ status: 200 })
  for (const action of ['pause', 'resume', 'failover']) await b.api.call('POST', `/v1/links/l/${action}`)
  await b.api.call('DELETE', '/v1/links/l')
  await eventually(async () => {
    const events = JSON.stringify((await b.api.call('GET', '/v1/audit-events')).body)
    for (const api of ['CreateLink', 'AlterLink', 'PauseLink', 'ResumeLink', 'FailOverLink', 'DeleteLink'])
      expect(events).toContain(`"${api}"`)
    expect(events + JSON.stringify(created.body)).not.toMatch(new RegExp(`${password}|millrace-encrypted`))
  })
  const { fileSystem } = b.api.brokers[0]!
  const directory = '/data/__millrace_metadata-0'
  const segments = (await fileSystem.list(directory)).filter((name) => name.endsWith('.log'))
  const log = (
    await Promise.all(segments.map((name) => readFileIfExists(fileSystem, `${directory}/${name}`)))
  ).join()
  expect([log.includes('millrace-encrypted'), log.includes(password)]).toEqual([true, false])
})

it('connects with a client certificate from a PEM store, and only to a trusted source', async () => {
  const [{ authority, server, alice }, other, b] = await Promise.all([
    tlsMaterial(),
    tlsMaterial(),
    LinkedCluster.start(),
  ])
  const a = await MemoryBroker.start({
    listeners: 'SSL://127.0.0.1:0',
    'ssl.keystore.type': 'PEM',
    'ssl.truststore.type': 'PEM',
    'ssl.keystore.key': server.key,
    'ssl.keystore.certificate.chain': server.certificate,
    'ssl.truststore.certificates': authority.certificate,
    'ssl.client.auth': 'required',
  })
  onTestFinished(() => a.stop())
  const directory = testDirectory()
  const add = (ca: string) => {
    writeFileSync(join(directory, 'ca.pem'), ca)
    writeFileSync(join(directory, 'client.pem'), `${alice.key}\n${alice.certificate}`)
    const settings = `security.protocol=SSL\nssl.truststore.location=${directory}/ca.pem\nssl.keystore.location=${directory}/client.pem`
    writeFileSync(join(directory, 'source.properties'), settings)
    return b.link(
      `add l --from 127.0.0.1:${a.port} --topics * --source-config ${directory}/source.properties`,
    )
  }
  expect(await add(other.authority.certificate)).toMatchObject({
    exitCode: 1,
    text: expect.stringContaining('certificate'),
  })
  expect(await add(authority.certificate)).toMatchObject({ exitCode: 0 })
  expect(await b.link('update l --exclude x')).toMatchObject({ exitCode: 0 })
  expect(JSON.stringify(await b.status())).not.toMatch(/PRIVATE|encrypted/)
})

it('acts with the current permissions of its owner', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start(SECURED)])
  await a.create('orders', 3)
  const put = (more = {}) =>
    b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics: ['*'], ...more }, 'alice')
  await grant(b, 'alice allow alter cluster', 'alice allow create topic orders')
  expect(await put()).toMatchObject(problem(409, /'write' permission on topic orders/))
  await grant(b, 'alice allow write topic orders')
  expect(await put({ services: { urls: [a.api.httpUrl], counters: ['views'] } })).toMatchObject(
    problem(409, /counter views/),
  )
  expect(await put()).toMatchObject({ status: 200 })
  await b.expectStatus({ state: 'mirroring', lag_records: 0 })
  await a.create('payroll', 1)
  await a.commit('g', 'orders', 2)
  await alterConfigs(a.kafka, { kind: 'topic', name: 'orders' }, new Map([['retention.ms', '-1']]))
  await b.expectProblem('payroll', /'write' permission/)
  await b.expectProblem('g', /'read' permission on group g/)
  await b.expectProblem('orders', /'alter-configs' permission/)
  expect([await b.topics(), await b.offsets('g'), (await b.configs('orders'))['retention.ms']]).toEqual([
    ['orders'],
    {},
    undefined,
  ])
  expect(JSON.stringify((await b.api.call('GET', '/v1/links/l', undefined, 'alice')).body)).not.toContain(
    'payroll',
  )
  expect(await b.api.call('POST', '/v1/links/l/failover', {}, 'alice')).toMatchObject(
    problem(403, /alter-configs/),
  )
  expect(await b.api.call('POST', '/v1/links/l/repair', { action: 'copy_again' }, 'alice')).toMatchObject(
    problem(403, /'delete' permission/),
  )
  await grant(b, 'alice allow read group g', 'alice allow read topic orders')
  await b.expectOffsets('g', { orders: 2 })
  await revoke(b, 'alice allow write topic orders')
  await a.produce('orders')
  await b.expectStatus({
    state: 'degraded',
    mirror_topics: [{ partitions: [{ end_offset: 3, error: expect.stringMatching(/'write' permission/) }] }],
  })
  await grant(b, 'alice allow write topic orders')
  await b.expectStatus({ mirror_topics: [{ partitions: [{ end_offset: 4 }] }] })
})

it.each([true, false])(
  'stays within the scope of the API key that saved it (authorizer: %s)',
  async (isEnforced) => {
    const settings = isEnforced ? {} : { 'authorizer.class.name': '' }
    const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start({ ...SECURED, settings })])
    const scope = ['_ allow alter cluster', '_ allow all topic shop.*']
      .map(aclOf)
      .map(({ principal, permission, ...rule }) => rule)
    const { key: token } = (await b.api.call<{ key: string }>('POST', '/v1/api-keys', { scope })).body
    expect(
      await b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics: ['*'] }, { token }),
    ).toMatchObject({ status: 200 })
    await a.create('payroll')
    await a.create('shop.orders')
    await b.expectProblem('payroll', /this API key of user admin/)
    await eventually(async () => expect(await b.topics()).toEqual(['shop.orders']))
  },
)

it('copies ACLs only for its topics and groups, and deletes only its own copies', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(SECURED), LinkedCluster.start(SECURED)])
  await a.create('orders')
  await a.commit('shop-1', 'orders', 0)
  const kept = ['eve deny read topic or*', 'eve allow read group *']
  await grant(
    a,
    ...kept,
    'bob allow read topic *',
    'bob allow write topic orders',
    'bob allow all cluster',
    'bob allow read group other',
  )
  await grant(b, 'bob allow write topic a.orders')
  const link = {
    bootstrap: [a.address],
    topics: ['*'],
    groups: ['shop-*'],
    prefix: 'a.',
    copy_acls: true,
    login: LOGIN,
  }
  expect(await b.api.call('PUT', '/v1/links/l', link)).toMatchObject({ status: 200 })
  const expected = [
    'bob allow write topic a.orders',
    'eve allow read group shop-1',
    'eve deny read topic a.orders',
  ]
  const expectAcls = (acls: string[]) => eventually(async () => expect(await listAcls(b)).toEqual(acls))
  await expectAcls(['Pending:bob allow write topic a.orders', 'bob allow read topic a.orders', ...expected])
  await revoke(a, 'bob allow write topic orders')
  await revoke(a, 'bob allow read topic *')
  await expectAcls(expected)
  await b.api.call('POST', '/v1/links/l/failover', { topics: ['a.orders'] })
  await b.nextRound()
  await expectAcls(expected)
})

it("copies a service's config only with the permissions that a user needs to set it", async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start(SECURED)])
  await a.create('later', 0, { 'delayed.target': 'payroll' })
  await a.create('locked', 0, { 'fence.required': 'true' })
  await grant(b, 'alice allow alter cluster', 'alice allow all topic a.l*')
  const put = () =>
    b.api.call(
      'PUT',
      '/v1/links/l',
      { bootstrap: [a.address], topics: ['l*', 'pay*', 'sec*'], prefix: 'a.' },
      'alice',
    )
  expect(await put()).toMatchObject(problem(409, /permission on topic a.payroll/))
  await grant(b, 'alice allow all topic a.payroll')
  expect(await put()).toMatchObject({ status: 200 })
  await b.expectStatus({ state: 'mirroring', topic_count: 2 })
  const { configs } = b.api.brokers[0]!.broker.mirrors.dependencies.metadata.image.topics.get('a.later')!
  expect(JSON.parse(configs.get('delayed.target.owner')!)).toMatchObject({ name: 'alice' })
  await alterConfigs(a.kafka, { kind: 'topic', name: 'later' }, new Map([['delayed.target', 'secrets']]))
  await b.expectProblem('a.later', /permission on topic a.secrets/)
  expect(await b.configs('a.later')).toMatchObject({ 'delayed.target': 'a.payroll' })
})

it('denies every erasure query to a user who has all topic permissions and can describe the cluster', async () => {
  const a = await LinkedCluster.start(SECURED)
  await a.create('orders', 1)
  const rules = ['all topic *', 'all topic __*', 'describe cluster', 'describe-configs cluster']
  await grant(a, ...rules.map((rule) => `bob allow ${rule}`))
  const source = await a.api.brokers[0]!.broker.erasures.load()
  const { image } = source.context.metadata
  const erasure = await source.prepare([image.topics.get('orders')!], [Buffer.from('k')])
  await source.submit(erasure, 'User:admin')
  const bob = await connectAsBob(a)
  const reporter = { clusterId: 'c', link: 'l' }
  const errorCodes = async () =>
    [
      await bob.request('ListLinkErasures', { ...reporter, topics: [{ name: 'orders', digest: '' }] }),
      await bob.request('DescribeLinkErasure', { id: erasure.id, topics: [{ name: 'orders', topicId: '' }] }),
      await bob.request('ReportLinkErasure', { ...reporter, id: erasure.id, topic: 'orders' }),
      await bob.request('DescribeLinkRoles', {}),
    ].map(({ errorCode }) => errorCode)
  expect(await errorCodes()).toEqual([29, 29, 29, 29])
  expect(mirrorReportsOf(image, erasure.id)).toEqual([])
  await grant(a, 'bob allow read topic __millrace_links')
  expect(await errorCodes()).toEqual([0, 0, 0, 0])
  await revoke(a, 'bob allow describe cluster')
  expect(await errorCodes()).toEqual([0, 0, 0, 31])
})

it('does not take a Millrace source whose private APIs a proxy hides for one without erasure requests', async () => {
  const openSourceConnection: typeof openNegotiated = (options, login) =>
    openNegotiated({ ...options, clientId: 'proxy' }, login)
  const [a, b] = await Promise.all([
    LinkedCluster.start(),
    LinkedCluster.start({ dependencies: { openSourceConnection } }),
  ])
  expect(await b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics: ['*'] })).toMatchObject(
    problem(409, /is a Millrace cluster, but does not offer ListLinkErasures/),
  )
})

it("reports a link whose user may not read the source's erasure requests, and copies them once it may", async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(SECURED), LinkedCluster.start()])
  await a.create('orders', 1)
  await grant(a, 'bob allow describe-configs topic *', 'bob allow read topic *')
  const login = { ...LOGIN, username: 'bob', password: passwordOf('bob') }
  const put = (topics = ['orders']) =>
    b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics, login })
  const fix = /millrace acl add User:NAME --allow read --topic __millrace_links/
  expect(await put()).toMatchObject(problem(409, fix))
  expect(await put(['future-*'])).toMatchObject(problem(409, fix))
  const acl = 'bob allow read topic __millrace_links'
  await grant(a, acl)
  expect(await put()).toMatchObject({ status: 200 })
  await b.expectStatus({ state: 'mirroring', lag_records: 0 })
  await revoke(a, acl)
  await b.expectProblem('l', fix)
  expect(JSON.stringify((await b.api.call('GET', '/v1/cluster/health')).body)).toContain('link describe l')
  const source = await a.api.brokers[0]!.broker.erasures.load()
  const topics = [source.context.metadata.image.topics.get('orders')!]
  await source.submit(await source.prepare(topics, [Buffer.from('k')]), 'User:admin')
  await grant(a, acl)
  const { image } = b.api.brokers[0]!.broker.mirrors.dependencies.metadata
  await eventually(async () => expect(erasuresOf(image)).toMatchObject([{ link: 'l' }]))
})

it('reveals erasure requests only for topics that a link may read, and lets a source erase only in its mirrors', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(SECURED), LinkedCluster.start()])
  for (const name of ['orders', 'secret']) await a.create(name, 1)
  await b.create('own', 1)
  await grant(
    a,
    'bob allow describe-configs topic *',
    'bob allow read topic orders',
    'bob allow read topic __millrace_links',
  )
  const [source, target] = await Promise.all([a, b].map(({ api }) => api.brokers[0]!.broker.erasures.load()))
  const topics = ['orders', 'secret'].map((name) => source!.context.metadata.image.topics.get(name)!)
  const erasure = await source!.prepare(topics, [Buffer.from('k')])
  await source!.submit(erasure, 'User:admin')
  const bob = await connectAsBob(a)
  const listed = await bob.request('ListLinkErasures', {
    topics: topics.map(({ name }) => ({ name, digest: '' })),
  })
  expect(listed.topics).toMatchObject([
    { errorCode: 0, requests: [{ id: erasure.id }] },
    { errorCode: 29, requests: [] },
  ])
  const [orders, secret] = erasure.topics.map(({ id }) => id)
  const describeById = (topicId: string, names: string[]) =>
    bob.request('DescribeLinkErasure', { id: erasure.id, topics: names.map((name) => ({ name, topicId })) })
  const describeAsBob = (...names: string[]) => describeById(orders!, names)
  expect(await describeById(secret!, ['orders'])).toMatchObject({ topics: [{ endOffsets: [] }] })
  expect(await describeAsBob('orders')).toMatchObject({ errorCode: 0, topics: [{ endOffsets: [1] }] })
  for (const names of [[], ['secret'], ['orders', 'secret'], ['orders', 'orders']])
    expect(await describeAsBob(...names)).toMatchObject({ hashes: Buffer.alloc(0), topics: [] })

  const own = await target!.prepare([target!.context.metadata.image.topics.get('own')!], [Buffer.from('k')])
  const { describe } = LinkQueries.prototype
  // The response has a range for a topic that the link did not name.
  const spy = vi.spyOn(LinkQueries.prototype, 'describe').mockImplementation(function (
    this: LinkQueries,
    ...args
  ) {
    const response = describe.apply(this, args)
    return { ...response, topics: [...response.topics, ...response.topics] }
  })
  onTestFinished(() => spy.mockRestore())
  await b.api.call('PUT', '/v1/links/l', { bootstrap: [a.address], topics: ['orders'], login: LOGIN })
  await b.expectProblem('l', /invalid or too large request/)
  spy.mockRestore()
  const { image } = target!.context.metadata
  await eventually(async () =>
    expect(erasuresOf(image)).toMatchObject([{ link: 'l', topics: [{ name: 'orders' }] }]),
  )
  expect(erasuresOf(image)[0]!.topics[0]!.id).not.toBe(own.topics[0]!.id)
})

it('stores no invalid link, and reports one until it is replaced', async () => {
  const [a, b] = await Promise.all([LinkedCluster.start(), LinkedCluster.start()])
  await a.create('orders', 1)
  await b.mirror(a)
  const { metadata } = b.api.brokers[0]!.broker.mirrors.dependencies
  const changes = [{ name: LINK_DEFINITION, operation: 'set', value: '{}' }] as const
  expect(
    await metadata.submit(alterConfigsCommand([{ resource: 'link', name: 'l', replace: true, changes }])),
  ).toMatchObject({
    alterations: [{ message: expect.stringContaining('schema') }],
  })
  ;(metadata.image.links as Map<string, unknown>).set('l', new Map([[LINK_DEFINITION, '{']]))
  const health = async () => JSON.stringify((await b.api.call('GET', '/v1/cluster/health')).body)
  expect(await health()).toContain('invalid links')
  expect(await b.link('resume l')).toMatchObject({ exitCode: 1, text: expect.stringContaining('schema') })
  expect(await b.link(`update l --from ${a.address} --topics *`)).toMatchObject({ exitCode: 0 })
  expect(await b.link('resume l')).toMatchObject({ exitCode: 0 })
  await b.expectStatus({ state: 'mirroring', lag_records: 0 })
  expect(await health()).not.toContain('invalid links')
})

it.each([' ', ''])('accepts inline PEM whose lines are joined with %j, as Kafka does', async (separator) => {
  const [{ authority, server, alice }, other, b] = await Promise.all([
    tlsMaterial(),
    tlsMaterial(),
    LinkedCluster.start(),
  ])
  const inline = (pem: string) => pem.trim().replaceAll('\n', separator)
  const ca = inline(other.authority.certificate + authority.certificate)
  const tls = { ca, cert: inline(alice.certificate), key: inline(alice.key) }
  const a = await MemoryBroker.start({
    listeners: 'SSL://127.0.0.1:0',
    'ssl.keystore.key': inline(server.key),
    'ssl.keystore.certificate.chain': inline(server.certificate),
    'ssl.truststore.certificates': ca,
    'ssl.client.auth': 'required',
  })
  onTestFinished(() => a.stop())
  const path = join(testDirectory(), 'source.properties')
  const stores = `ssl.truststore.certificates=${ca}\nssl.keystore.certificate.chain=${tls.cert}\nssl.keystore.key=${tls.key}`
  writeFileSync(path, `security.protocol=SSL\n${stores}`)
  expect(await runCli(a.port, `topic list --command-config ${path}`)).toMatchObject({ exitCode: 0 })
  expect(await b.link(`check --from 127.0.0.1:${a.port} --topics * --source-config ${path}`)).toMatchObject({
    exitCode: 0,
  })
  const definition = { bootstrap: [`127.0.0.1:${a.port}`], topics: ['*'] }
  for (const given of [tls, { ca, cert: tls.cert }])
    expect(await b.api.call('PUT', '/v1/links/l', { ...definition, tls: given })).toMatchObject({
      status: 200,
    })
})

it("warns about what the source's user cannot see, and still waits for a copied group without a coordinator", async () => {
  let isOffline = false
  const openSourceConnection: typeof openNegotiated = async (...args) => {
    const connection = await openNegotiated(...args)
    const request = connection.request.bind(connection)
    connection.request = async (api, ...rest) => {
      const response = await request(api, ...rest)
      if (isOffline && api === 'ListGroups') Object.assign(response, { groups: [] })
      if (isOffline && api === 'OffsetFetch')
        throwOnError(ERROR_CODES.COORDINATOR_NOT_AVAILABLE, 'fetch offsets')
      return response
    }
    return connection
  }
  const [a, b] = await Promise.all([
    LinkedCluster.start(SECURED),
    LinkedCluster.start({ dependencies: { openSourceConnection } }),
  ])
  await a.create('orders', 1)
  await a.commit('g', 'orders', 1)
  await grant(
    a,
    'bob allow all topic orders',
    'bob allow describe group g',
    'bob allow read topic __millrace_links',
  )
  const login = { ...LOGIN, username: 'bob', password: passwordOf('bob') }
  const post = async (action: string, body: object) =>
    JSON.stringify((await b.api.call('POST', `/v1/links/l/${action}`, body)).body)
  const definition = { bootstrap: [a.address], topics: ['*'], login }
  expect(await post('check', definition)).toContain('the source hides')
  expect(await post('check', { ...definition, topics: ['orders'] })).not.toContain('the source hides')
  await b.api.call('PUT', '/v1/links/l', definition)
  await b.expectOffsets('g', { orders: 1 })
  expect(await post('promote', { dry_run: true })).toContain('describe the topic __consumer_offsets')
  await grant(a, 'bob allow describe topic __consumer_offsets')
  expect(await post('promote', { dry_run: true })).not.toContain('__consumer_offsets')
  await revoke(a, 'bob allow describe topic __consumer_offsets')
  isOffline = true
  expect(await post('promote', { quiet_ms: 0 })).toMatch(
    /"is_complete":false.*"error","type":"group","name":"g"/,
  )
})
