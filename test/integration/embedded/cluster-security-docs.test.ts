import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { systemEnvironment } from '../../../src/base/environment.ts'
import { runCli } from '../../../src/cli/program.ts'
import type { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { startSecureCluster } from '../../support/brokers/secure-broker.ts'
import { FakeIo } from '../../support/fakes/fake-cli-io.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const SETTINGS = { 'http.listener': 'localhost:0', 'delegation.token.secret.key': 'a secret of the cluster' }
/** Commands whose output must be identical on every broker. */
const LIST_COMMANDS = ['user list', 'acl list', 'role list', 'token list', 'apikey list']
const directory = join(testDirectory(), 'secured')
let brokers: readonly MemoryBroker[] = []

beforeAll(async () => {
  brokers = await startSecureCluster(directory, SETTINGS)
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

/** Extracts the commands of a docs page that apply to a running cluster. */
function commandsOf(page: string): string[] {
  const text = readFileSync(join(packageRoot, 'docs/operations', page), 'utf8')
  const blocks = Array.from(text.matchAll(/^```(?:sh|console)\n(.*?)^```/gms), ([, lines]) => lines!)
  return blocks
    .flatMap((lines) => lines.split('\n'))
    .flatMap((line) => /^(?:\$ )?millrace (?:--command-config \S+ )?(.*)$/.exec(line)?.[1] ?? [])
    .filter((command) => !/^(?:start|security) /.test(command))
    .map((command) => command.replace(/ > \S+$/, ''))
    .map((command) => command.replace(/(?<=--files )\S+/, (name) => join(directory, name)))
}

/** Runs a CLI command against one broker as the admin user. */
async function cli(broker: MemoryBroker, line: string): Promise<string> {
  const io = new FakeIo(systemEnvironment)
  io.inputChunks = ['a password\n']
  io.variables['MILLRACE_COMMAND_CONFIG'] = join(directory, 'client.properties')
  io.variables['MILLRACE_HTTP'] = `https://localhost:${broker.broker.http!.port}`
  const args = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
  const code = await runCli([...args, '--json', '--bootstrap', `localhost:${broker.port}`], io)
  expect(code, `${line}: ${io.notes.join('\n')}`).toBe(0)
  return io.outText
}

it.each([
  [['security.md', 'authentication.md', 'audit-log.md', 'secrets.md']],
  [['access-control.md', 'permissions.md']],
])('the commands in %j work through any broker and are immediately visible on the others', async (pages) => {
  const commands = pages.flatMap(commandsOf)
  expect(commands.length).toBeGreaterThan(5)
  for (const [index, command] of commands.entries()) {
    const [broker, next, last] = [0, 1, 2].map((step) => brokers[(index + step) % 3]!)
    const [key] = command.endsWith(' ID') ? (await cli(next!, 'apikey list')).split('\n') : []
    const id = key === undefined ? '' : (JSON.parse(key) as { id: string }).id
    await cli(broker!, command.replace(/ID$/, id))
    for (const list of LIST_COMMANDS) expect(await cli(next!, list)).toBe(await cli(last!, list))
  }
  for (const list of LIST_COMMANDS.slice(0, 2)) expect(await cli(brokers[0]!, list)).not.toBe('')
})
