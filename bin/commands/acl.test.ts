import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
})
afterAll(() => broker.stop())

const say = (words: string) => sayTo(broker.port, `${words} --http ${broker.httpUrl}`)

describe('millrace acl', () => {
  it('adds rules, lists those of a user or for a resource, and removes some or all', async () => {
    expect((await say('acl list')).notes).toEqual(['no ACLs'])
    const added = await say(
      "acl add User:alice --allow read,write --deny delete --topic 'orders*' --schedule '*'",
    )
    expect([added.exitCode, ...added.notes]).toEqual([0, 'added 6 ACLs'])
    expect((await say('acl add bob --allow all --cluster --host 10.0.0.1')).notes).toEqual(['added 1 ACL'])
    expect((await say('acl list bob')).lines).toEqual([
      'PRINCIPAL  PERMISSION  OPERATION  RESOURCE  NAME           HOST',
      'User:bob   allow       all        cluster   kafka-cluster  10.0.0.1',
    ])
    expect(jsonOf(await say('acl list --topic orders-eu --json'))).toHaveLength(3)
    expect(jsonOf(await say('acl list --topic other --json'))).toEqual([])
    expect(jsonOf(await say("acl list User:alice --topic 'orders*' --count 2 --json"))).toHaveLength(2)
    expect((await say("acl remove alice --allow read --topic 'orders*'")).notes).toEqual(['removed 1 ACL'])
    expect((await say('acl remove alice')).notes).toEqual(['removed 5 ACLs'])
    const gone = await say('acl remove alice')
    expect([gone.exitCode, ...gone.notes]).toEqual([3, 'error: no matching ACLs found for User:alice'])
  })

  it('treats --lock as a resource, not as a fencing option', async () => {
    expect((await say("acl add dora --allow write --lock 'red-*'")).notes).toEqual(['added 1 ACL'])
    expect((await say("acl remove dora --lock 'red-*'")).notes).toEqual(['removed 1 ACL'])
    expect((await say('apikey create --owner dora --allow write --lock job')).notes.join()).not.toContain(
      'fencing',
    )
  })

  it('names users as Kafka does, where they are what somebody has a right to', async () => {
    const users = "--user alice --user User:bob --user 'team-*' --user '*'"
    await say(`acl add carol --allow create-tokens ${users}`)
    expect((await say('acl list carol')).lines.slice(1).map((line) => line.split(/ +/)[4])).toEqual(
      expect.arrayContaining(['User:alice', 'User:bob', 'User:team-*', '*']),
    )
    expect((await say(`acl remove carol ${users}`)).notes).toEqual(['removed 4 ACLs'])
  })

  it.each([
    ['acl add alice --allow read', 'specify a resource'],
    ['acl add alice --topic orders', 'specify the operations with --allow or --deny'],
    ['acl add alice --topic orders --allow fly', "unknown operation 'fly'"],
  ])('%s is no command', async (words, text) => {
    const { exitCode, notes } = await say(words)
    expect(exitCode).toBe(2)
    expect(notes.join('\n')).toContain(text)
  })
})

describe('millrace role', () => {
  it('creates roles, gives them to users, takes them back and deletes them', async () => {
    expect((await say('role list')).notes).toEqual(['no roles'])
    expect((await say('role create reader writer')).notes).toEqual([
      'created role reader',
      'created role writer',
    ])
    expect((await say('role grant reader alice User:bob carl')).notes[1]).toBe('bob now has role reader')
    expect((await say('role revoke reader carl')).notes).toEqual(['carl no longer has role reader'])
    expect((await say('role list')).lines).toEqual(['ROLE    MEMBERS', 'reader  alice, bob', 'writer  -'])
    expect((await say('role delete reader')).notes).toEqual(['deleted role reader'])
    expect((await say('role grant reader alice')).exitCode).toBe(3)
    expect(jsonOf(await say('role list --json'))).toEqual([{ name: 'writer', members: [] }])
  })
})
