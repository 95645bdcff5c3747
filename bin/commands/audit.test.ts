import { writeFileSync } from 'node:fs'
import { afterEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { testDirectory } from '../../test/support/test-directory.ts'

const directory = testDirectory()
let broker: MemoryBroker | undefined
afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

/** Runs a command as a user, whose password is the name. */
function sayAs(user: string, words: string) {
  const file = `${directory}/${user}.properties`
  const jaas = `sasl.jaas.config=x required username="${user}" password="${user}";`
  writeFileSync(file, `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n${jaas}`, { mode: 0o600 })
  return sayTo(broker!.port, `${words} --command-config ${file}`)
}

it('shows who did what, of one user, or only what was refused', async () => {
  broker = await MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': 'x required user_admin="admin" user_eve="eve";',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  })
  await sayAs('admin', 'topic create orders')
  await sayAs('eve', 'topic create mine')
  // What is stopped has written all that it knew.
  await broker.restart()
  const all = await sayAs('admin', 'audit')
  expect(all.notes).toEqual([])
  expect(all.out).toMatch(/^20\S+Z {2}allowed {2}admin@127.0.0.1 {2}login PLAIN$/m)
  expect(all.out).toMatch(/^20\S+Z {2}allowed {2}admin@127.0.0.1 {2}CreateTopics orders$/m)
  const refused = await sayAs('admin', 'audit --denied')
  expect(refused.out).toMatch(
    /denied {3}eve@127.0.0.1 {2}CreateTopics mine {2}\(TOPIC_AUTHORIZATION_FAILED\)$/m,
  )
  expect(refused.out).not.toContain('allowed')
  const ofEve = jsonOf(await sayAs('admin', 'audit --user eve --json')) as { user: string }[]
  expect(new Set(ofEve.map(({ user }) => user))).toEqual(new Set(['eve']))
  expect((await sayAs('eve', 'audit')).exitCode).not.toBe(0)
})

it('says where there is none', async () => {
  broker = await MemoryBroker.start()
  const { exitCode, notes } = await sayTo(broker.port, 'audit')
  expect([exitCode, notes]).toEqual([
    1,
    [
      'error: this cluster has no audit log; brokers write one only when authentication or an authorizer is enabled',
    ],
  ])
})
