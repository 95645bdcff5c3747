import { writeFileSync } from 'node:fs'
import { afterEach, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'

const directory = testDirectory()
let broker: MemoryBroker | undefined
afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

/** Runs a command as `user`, whose password equals the user name. */
function cliAs(user: string, args: string) {
  const file = `${directory}/${user}.properties`
  const jaas = `sasl.jaas.config=x required username="${user}" password="${user}";`
  writeFileSync(file, `security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n${jaas}`, { mode: 0o600 })
  return runCli(broker!.port, `${args} --command-config ${file}`)
}

it('shows the audit log, optionally filtered by user or to denied requests', async () => {
  broker = await MemoryBroker.start({
    listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
    'sasl.enabled.mechanisms': 'PLAIN',
    'listener.name.sasl_plaintext.plain.sasl.jaas.config': 'x required user_admin="admin" user_eve="eve";',
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:admin',
  })
  await cliAs('admin', 'topic create orders')
  await cliAs('eve', 'topic create mine')
  // Stopping the broker flushes its pending audit events.
  await broker.restart()
  const all = await cliAs('admin', 'audit')
  expect(all.notes).toEqual([])
  expect(all.out).toMatch(/^20\S+Z {2}allowed {2}admin@127.0.0.1 {2}login PLAIN$/m)
  expect(all.out).toMatch(/^20\S+Z {2}allowed {2}admin@127.0.0.1 {2}CreateTopics orders$/m)
  const denied = await cliAs('admin', 'audit --denied')
  expect(denied.out).toMatch(
    /denied {3}eve@127.0.0.1 {2}CreateTopics mine {2}\(TOPIC_AUTHORIZATION_FAILED\)$/m,
  )
  expect(denied.out).not.toContain('allowed')
  const eveEntries = jsonOf(await cliAs('admin', 'audit --user eve --json')) as { user: string }[]
  expect(new Set(eveEntries.map(({ user }) => user))).toEqual(new Set(['eve']))
  expect((await cliAs('eve', 'audit')).exitCode).not.toBe(0)
})

it('fails if the cluster has no audit log', async () => {
  broker = await MemoryBroker.start()
  const { exitCode, notes } = await runCli(broker.port, 'audit')
  expect([exitCode, notes]).toEqual([
    1,
    [
      'error: this cluster has no audit log; brokers write one only when authentication or an authorizer is enabled',
    ],
  ])
})
