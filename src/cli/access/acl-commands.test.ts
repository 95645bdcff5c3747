import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `${args} --http ${broker.httpUrl}`)

describe('millrace acl', () => {
  it('adds ACLs, lists them by user or resource, and removes some or all', async () => {
    expect((await cli('acl list')).notes).toEqual(['no ACLs'])
    const added = await cli(
      "acl add User:alice --allow read,write --deny delete --topic 'orders*' --schedule '*'",
    )
    expect([added.exitCode, ...added.notes]).toEqual([0, 'added 6 ACLs'])
    expect((await cli('acl add bob --allow all --cluster --host 10.0.0.1')).notes).toEqual(['added 1 ACL'])
    expect((await cli('acl list bob')).lines).toEqual([
      'PRINCIPAL  PERMISSION  OPERATION  RESOURCE  NAME           HOST',
      'User:bob   allow       all        cluster   kafka-cluster  10.0.0.1',
    ])
    expect(jsonOf(await cli('acl list --topic orders-eu --json'))).toHaveLength(3)
    expect(jsonOf(await cli('acl list --topic other --json'))).toEqual([])
    expect(jsonOf(await cli("acl list User:alice --topic 'orders*' --count 2 --json"))).toHaveLength(2)
    expect((await cli("acl remove alice --allow read --topic 'orders*'")).notes).toEqual(['removed 1 ACL'])
    expect((await cli('acl remove alice')).notes).toEqual(['removed 5 ACLs'])
    const repeated = await cli('acl remove alice')
    expect([repeated.exitCode, ...repeated.notes]).toEqual([
      3,
      'error: no matching ACLs found for User:alice',
    ])
  })

  it('shows which ACL decides', async () => {
    await cli("acl add carol --allow read --topic 'logs*'")
    expect((await cli('acl check carol --operation write,describe --topic logs-eu')).lines).toEqual([
      'OPERATION  RESOURCE       RESULT   REASON',
      'write      topic logs-eu  denied   default',
      'describe   topic logs-eu  allowed  User:carol allow read logs*',
    ])
    await cli('acl remove carol')
  })

  it('treats --lock as a resource, not as a fencing option', async () => {
    expect((await cli("acl add dora --allow write --lock 'red-*'")).notes).toEqual(['added 1 ACL'])
    expect((await cli("acl remove dora --lock 'red-*'")).notes).toEqual(['removed 1 ACL'])
    expect((await cli('apikey create --owner dora --allow write --lock job')).notes.join()).not.toContain(
      'fencing',
    )
  })

  it('adds the User: prefix to user resources, as Kafka does', async () => {
    const users = "--user alice --user User:bob --user 'team-*' --user '*'"
    await cli(`acl add carol --allow create-tokens ${users}`)
    expect((await cli('acl list carol')).lines.slice(1).map((line) => line.split(/ +/)[4])).toEqual(
      expect.arrayContaining(['User:alice', 'User:bob', 'User:team-*', '*']),
    )
    expect((await cli(`acl remove carol ${users}`)).notes).toEqual(['removed 4 ACLs'])
  })

  it.each([
    ['acl add alice --allow read', 'specify a resource'],
    ['acl add alice --topic orders', 'specify the operations with --allow or --deny'],
    ['acl add alice --topic orders --allow fly', "unknown operation 'fly'"],
    ['acl add alice --topic orders --deny write --deny delete', 'pass this flag once'],
  ])('rejects "%s" as a usage error', async (args, text) => {
    const { exitCode, notes } = await cli(args)
    expect(exitCode).toBe(2)
    expect(notes.join('\n')).toContain(text)
  })
})

describe('millrace role', () => {
  it('creates, grants, revokes and deletes roles', async () => {
    expect((await cli('role list')).notes).toEqual(['no roles'])
    expect((await cli('role create reader writer')).notes).toEqual([
      'created role reader',
      'created role writer',
    ])
    expect((await cli('role grant reader alice User:bob carl')).notes[1]).toBe('bob now has role reader')
    expect((await cli('role revoke reader carl')).notes).toEqual(['carl no longer has role reader'])
    expect((await cli('role list')).lines).toEqual(['ROLE    MEMBERS', 'reader  alice, bob', 'writer  -'])
    expect((await cli('role describe reader')).out).toContain('alice')
    expect((await cli('role describe read')).exitCode).toBe(3)
    expect((await cli('role delete reader')).notes).toEqual(['deleted role reader'])
    expect((await cli('role grant reader alice')).exitCode).toBe(3)
    expect(jsonOf(await cli('role list --json'))).toEqual([{ name: 'writer', members: [] }])
  })
})
