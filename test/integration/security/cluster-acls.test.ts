import { expect, it } from 'vitest'
import { ERROR_CODES } from '../../../src/protocol/error-codes.ts'
import { type Member, MemoryCluster } from '../../support/brokers/memory-cluster.ts'
import { batchOf, produce } from '../../support/clients/kafka-request-helpers.ts'
import { WireClient } from '../../support/clients/wire-client.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'

const { NONE, TOPIC_AUTHORIZATION_FAILED } = ERROR_CODES
const SETTINGS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}
const TOPIC = 'secret'

const aclFor = (principal: string) => ({
  resourceType: 2,
  resourceName: TOPIC,
  resourcePatternType: 3,
  principal,
  host: '*',
  operation: 2,
  permissionType: 3,
})

const filterOf = (principal: string | null) => ({
  resourceTypeFilter: 2,
  resourceNameFilter: TOPIC,
  patternTypeFilter: 3,
  principalFilter: principal,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
})

const TEST_PRINCIPAL = 'User:ANONYMOUS'

async function allow(cluster: MemoryCluster, { client }: Member, principal: string): Promise<number> {
  const { results } = await cluster.done(client.call('CreateAcls', 3, { creations: [aclFor(principal)] }))
  return results[0]!.errorCode
}

async function revoke(cluster: MemoryCluster, { client }: Member, principal: string): Promise<void> {
  const { filterResults } = await cluster.done(
    client.call('DeleteAcls', 3, { filters: [filterOf(principal)] }),
  )
  expect(filterResults[0]!.matchingAcls).toHaveLength(1)
}

/** Produces as soon as the port accepts a connection, possibly during startup. Returns the error code. */
async function firstProduceErrorCode(port: number): Promise<number> {
  for (;;) {
    const client = await WireClient.open(port).catch(() => null)
    if (client === null) continue
    const { errorCode } = await produce(client, TOPIC, batchOf(['v']))
    client.close()
    return errorCode
  }
}

it('a restarting or joining broker never honours a deleted ACL', async () => {
  const cluster = await MemoryCluster.start(SETTINGS)
  await cluster.createTopic(TOPIC)
  const [first, , offline] = cluster.members as [Member, Member, Member]
  expect(await allow(cluster, first, 'User:alice')).toBe(NONE)
  expect(await allow(cluster, first, TEST_PRINCIPAL)).toBe(NONE)
  expect(await cluster.done(firstProduceErrorCode(offline.broker.port))).not.toBe(TOPIC_AUTHORIZATION_FAILED)
  await cluster.done(offline.broker.stop())
  cluster.members.splice(2)
  await revoke(cluster, first, TEST_PRINCIPAL)
  for (const fileSystem of [offline.broker.fileSystem, undefined]) {
    const [port] = await freePorts(1)
    const response = firstProduceErrorCode(port!)
    await cluster.join({ listeners: `PLAINTEXT://127.0.0.1:${port}` }, fileSystem)
    expect(await cluster.done(response)).toBe(TOPIC_AUTHORIZATION_FAILED)
  }
  await cluster.stop()
})

it('acknowledged ACLs reach all brokers despite a controller failover', async () => {
  const cluster = await MemoryCluster.start(SETTINGS)
  await cluster.createTopic(TOPIC)
  const [lost, ...others] = cluster.members as [Member, ...Member[]]
  const users = Array.from({ length: 20 }, (_, index) => `User:user-${index}`)
  const created = users.map(async (user, index) => {
    const member = others[index % others.length]!
    const { results } = await member.client.call('CreateAcls', 3, { creations: [aclFor(user)] })
    return results[0]!.errorCode === NONE ? [user] : []
  })
  const stopped = lost.broker.stop()
  const acknowledged = (await cluster.done(Promise.all(created))).flat().sort()
  await cluster.done(stopped)
  cluster.members.shift()
  expect(await allow(cluster, others[0]!, 'User:last')).toBe(NONE)
  expect(acknowledged).not.toEqual([])
  for (const { client } of others) {
    const { resources } = await cluster.done(client.call('DescribeAcls', 3, filterOf(null)))
    const principals = resources.flatMap(({ acls }) => acls.map(({ principal }) => principal))
    expect(principals).toEqual(expect.arrayContaining(acknowledged))
  }
  await cluster.stop()
})
