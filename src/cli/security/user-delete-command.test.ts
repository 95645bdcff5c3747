import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { startSecureBroker } from '../../../test/support/brokers/secure-broker.ts'
import { runCli } from '../../../test/support/clients/run-cli.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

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

function cli(args: string, httpUrl = broker.httpUrl) {
  const file = join(directory, 'client.properties')
  writeFileSync(file, `http.url=${httpUrl}`)
  return runCli(broker.port, `${args} --command-config ${file}`, { input: ['secret'] })
}

it('lists the leftover ACLs, quotas and roles of a deleted user, with commands to remove them', async () => {
  await cli('user create bob')
  await cli('acl add bob --allow read --topic orders')
  await cli('role create reader writer')
  await cli('role grant reader bob alice')
  await cli('quota set producer_byte_rate=1000 request_percentage=50 --name user=bob')
  await cli('quota set producer_byte_rate=1000 --name user=bob --default client-id')
  await cli('quota set producer_byte_rate=1000 --name user=bobby')
  const deleted = await cli('user delete bob')
  const [first, ...leftovers] = deleted.notes
  expect([deleted.exitCode, first]).toEqual([0, 'deleted user bob'])
  expect(leftovers.sort()).toEqual([
    'leftover ACLs would apply to a new user named bob; to remove: millrace acl remove User:bob',
    'leftover quotas would apply to a new user named bob; to remove: millrace quota set producer_byte_rate=none --name user=bob --default client-id',
    'leftover quotas would apply to a new user named bob; to remove: millrace quota set producer_byte_rate=none request_percentage=none --name user=bob',
    'leftover role reader would apply to a new user named bob; to remove: millrace role revoke reader bob',
  ])
  for (const line of leftovers) expect((await cli(line.replace(/^.*: millrace /, ''))).exitCode).toBe(0)
  await cli('user create bob')
  expect((await cli('user delete bob --json')).notes).toEqual([])
})

it('detects ACLs on Millrace-specific resources, and shell-quotes user names', async () => {
  await cli("user create 'car ol'")
  await cli("acl add 'User:car ol' --allow write --limit default")
  expect((await cli("user delete 'car ol'")).notes).toEqual([
    'deleted user car ol',
    "leftover ACLs would apply to a new user named car ol; to remove: millrace acl remove 'User:car ol'",
  ])
})

it('warns if it cannot check for all leftovers', async () => {
  await cli('user create dave')
  await cli('acl add dave --allow read --topic orders')
  const { exitCode, notes } = await cli('user delete dave', 'http://127.0.0.1:1')
  expect([exitCode, ...notes]).toEqual([
    0,
    'deleted user dave',
    'leftover ACLs would apply to a new user named dave; to remove: millrace acl remove User:dave',
    expect.stringMatching(
      /^could not check for leftover .* of deleted user dave: cannot reach the broker's HTTP API at/,
    ),
  ])
})

it('does not delete the logged-in user, who may be the only administrator', async () => {
  const files = join(testDirectory(), 'security')
  const secure = await startSecureBroker(files)
  try {
    const adminCli = (args: string) =>
      runCli(secure.port, `${args} --command-config ${join(files, 'client.properties')}`, {
        input: ['secret'],
      })
    await adminCli('user create bob')
    expect(await adminCli('user delete bob admin')).toMatchObject({
      exitCode: 2,
      notes: [expect.stringContaining('cannot delete admin while you are logged in as that user')],
    })
    expect((await adminCli('user list')).out).toMatch(/admin.*bob/s)
  } finally {
    await secure.stop()
  }
})
