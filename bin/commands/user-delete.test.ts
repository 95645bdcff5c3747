import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { sayTo } from '../../test/support/say.ts'
import { startSecureBroker } from '../../test/support/secure-broker.ts'
import { testDirectory } from '../../test/support/test-directory.ts'

const directory = testDirectory()
let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.start({
    'http.listener': '127.0.0.1:0',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  })
})
afterAll(() => broker.stop())

function say(words: string, httpUrl = broker.httpUrl) {
  const file = join(directory, 'client.properties')
  writeFileSync(file, `http.url=${httpUrl}`)
  return sayTo(broker.port, `${words} --command-config ${file}`, { input: ['secret'] })
}

it('tells what stays of a deleted user, and the commands that remove it', async () => {
  await say('user add bob')
  await say('acl add bob --allow read --topic orders')
  await say('role create reader writer')
  await say('role grant reader bob alice')
  await say('quota set producer_byte_rate=1000 request_percentage=50 --name user=bob')
  await say('quota set producer_byte_rate=1000 --name user=bob --default client-id')
  await say('quota set producer_byte_rate=1000 --name user=bobby')
  const deleted = await say('user delete bob')
  const [first, ...remains] = deleted.notes
  expect([deleted.exitCode, first]).toEqual([0, 'deleted user bob'])
  expect(remains.sort()).toEqual([
    'leftover ACLs would apply to a new user named bob; to remove: millrace acl remove User:bob',
    'leftover quotas would apply to a new user named bob; to remove: millrace quota set producer_byte_rate=none --name user=bob --default client-id',
    'leftover quotas would apply to a new user named bob; to remove: millrace quota set producer_byte_rate=none request_percentage=none --name user=bob',
    'leftover role reader would apply to a new user named bob; to remove: millrace role revoke reader bob',
  ])
  for (const line of remains) expect((await say(line.replace(/^.*: millrace /, ''))).exitCode).toBe(0)
  await say('user add bob')
  expect((await say('user delete bob --json')).notes).toEqual([])
})

it('tells of rules for what Kafka does not know, and of names that a shell would split', async () => {
  await say("user add 'car ol'")
  await say("acl add 'User:car ol' --allow write --limit default")
  expect((await say("user delete 'car ol'")).notes).toEqual([
    'deleted user car ol',
    "leftover ACLs would apply to a new user named car ol; to remove: millrace acl remove 'User:car ol'",
  ])
})

it('says so where it cannot look for all of it', async () => {
  await say('user add dave')
  await say('acl add dave --allow read --topic orders')
  const { exitCode, notes } = await say('user delete dave', 'http://127.0.0.1:1')
  expect([exitCode, ...notes]).toEqual([
    0,
    'deleted user dave',
    'leftover ACLs would apply to a new user named dave; to remove: millrace acl remove User:dave',
    expect.stringMatching(
      /^could not check for leftover .* of deleted user dave: cannot reach the broker's HTTP API at/,
    ),
  ])
})

it('does not delete the user who asks for it, who may be the only one that can make others', async () => {
  const files = join(testDirectory(), 'security')
  const secure = await startSecureBroker(files)
  try {
    const ask = (words: string) =>
      sayTo(secure.port, `${words} --command-config ${join(files, 'client.properties')}`, {
        input: ['secret'],
      })
    await ask('user add bob')
    expect(await ask('user delete bob admin')).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('cannot delete admin while you are logged in as that user')],
    })
    expect((await ask('user list')).out).toMatch(/admin.*bob/s)
  } finally {
    await secure.stop()
  }
})
