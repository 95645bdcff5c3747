import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { run } from '../../bin/program.ts'
import { systemEnvironment } from '../../src/base/environment.ts'
import { FakeIo } from '../support/fake-io.ts'
import type { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { startSecureCluster } from '../support/secure-broker.ts'
import { testDirectory } from '../support/test-directory.ts'

const SETTINGS = { 'http.listener': 'localhost:0', 'delegation.token.secret.key': 'a secret of the cluster' }
/** Every broker must list the same. */
const LISTS = ['user list', 'acl list', 'role list', 'token list', 'apikey list']
const directory = join(testDirectory(), 'secured')
let brokers: readonly MemoryBroker[] = []

beforeAll(async () => {
  brokers = await startSecureCluster(directory, SETTINGS)
})
afterAll(() => Promise.all(brokers.map((broker) => broker.stop())))

/** The commands of a page for a cluster that is there. */
function commandsOf(page: string): string[] {
  const text = readFileSync(join(packageRoot, 'docs', page), 'utf8')
  const blocks = Array.from(text.matchAll(/^```(?:sh|console)\n(.*?)^```/gms), ([, lines]) => lines!)
  return blocks
    .flatMap((lines) => lines.split('\n'))
    .flatMap((line) => /^(?:\$ )?millrace (?:--command-config \S+ )?(.*)$/.exec(line)?.[1] ?? [])
    .filter((command) => !/^(?:start|security) /.test(command))
    .map((command) => command.replace(/(?<=--files )\S+/, (name) => join(directory, name)))
}

/** Asks one of the brokers, as the admin. */
async function ask(broker: MemoryBroker, line: string): Promise<string> {
  const io = new FakeIo(systemEnvironment)
  io.inputChunks = ['a password\n']
  io.variables['MILLRACE_COMMAND_CONFIG'] = join(directory, 'client.properties')
  io.variables['MILLRACE_HTTP'] = `https://localhost:${broker.broker.http!.port}`
  const words = Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)
  const code = await run([...words, '--json', '--bootstrap', `localhost:${broker.port}`], io)
  expect(code, `${line}: ${io.notes.join('\n')}`).toBe(0)
  return io.outText
}

it.each(['operations/security.md', 'operations/access-control.md'])(
  'docs/%s holds for three brokers, whichever is asked, and all know the same at once',
  async (page) => {
    const commands = commandsOf(page)
    expect(commands.length).toBeGreaterThan(5)
    for (const [index, command] of commands.entries()) {
      const [broker, next, last] = [0, 1, 2].map((step) => brokers[(index + step) % 3]!)
      const [key] = command.endsWith(' ID') ? (await ask(next!, 'apikey list')).split('\n') : []
      const id = key === undefined ? '' : (JSON.parse(key) as { id: string }).id
      await ask(broker!, command.replace(/ID$/, id))
      for (const list of LISTS) expect(await ask(next!, list)).toBe(await ask(last!, list))
    }
    for (const list of LISTS.slice(0, 2)) expect(await ask(brokers[0]!, list)).not.toBe('')
  },
)
