import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { counterService } from '../../src/extensions/counters/service.ts'
import { keyspaceService } from '../../src/extensions/keyspace/service.ts'
import { lockService } from '../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../src/extensions/rate-limiter/service.ts'
import { startTopology, type Topology } from '../support/brokers/topology.ts'
import { findRedisCli } from '../support/clients/external-clients.ts'
import { runCli } from '../support/clients/run-cli.ts'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'

const redisCli = findRedisCli()
const guide = ['redis-clients.md', 'redis-compatibility.md', 'redis-service-commands.md']
  .map((page) => readFileSync(join(packageRoot, 'docs/guides', page), 'utf8'))
  .join('')

describe.skipIf(redisCli.missing)(redisCli.title, () => {
  let broker: Topology
  beforeAll(async () => {
    const settings = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }
    const services = [
      counterService.clone(),
      rateLimiterService.clone(),
      lockService.clone(),
      keyspaceService.clone(),
    ]
    broker = await startTopology(settings, services)
  })
  afterAll(() => broker.stop())

  const runRedisCli = async (args: readonly string[], input = ''): Promise<string> => {
    const all = ['-p', String(broker.respPort), ...args]
    const { stdout } = await run(redisCli.command ?? 'redis-cli', all, { input })
    return stdout.trim()
  }

  it.each(['-2', '-3'])('checks a rate limit with CL.THROTTLE (%s)', async (protocol) => {
    expect(await runRedisCli([protocol, 'CL.THROTTLE', `ann${protocol}`, '15', '30', '60'])).toBe(
      '0\n16\n15\n-1\n2',
    )
  })

  it('prints the output shown in the Redis guides', async () => {
    const examples = [...guide.matchAll(/^```console\n(.*?)^```/gms)].flatMap(([, lines]) =>
      lines!.split('$ ').slice(1),
    )
    expect(examples.length).toBe(14)
    for (const example of examples) {
      const [command, ...lines] = example.trim().split('\n')
      const [program, ...words] = command!.match(/"[^"]*"|\S+/g)!.map((word) => word.replaceAll('"', ''))
      const output =
        program === 'redis-cli'
          ? await runRedisCli(['--no-raw', ...words.slice(2)])
          : (
              await runCli(broker.port, `${words.join(' ')} --http http://127.0.0.1:${broker.httpPort}`)
            ).notes.join('\n')
      expect(output).toBe(lines.join('\n'))
    }
  })

  it('runs the library example of docs/guides/redis-clients.md', async () => {
    const [, code] = /^```js file=limit-and-lock.mjs\n(.*?)^```/ms.exec(guide)!
    const input = code!.replace('6380', String(broker.respPort))
    const { stdout } = await run(process.execPath, ['--input-type=module'], { input, directory: packageRoot })
    expect(stdout).toBe('holding the lock, with 9 requests left\n')
  })

  it('shows help for supported commands', async () => {
    const output = await runRedisCli([], 'help cl.throttle\nhelp client\nping\nquit\n')
    expect(output).toContain('key max_burst count period [quantity]')
    expect(output).toContain('PONG')
  })
})
