import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { counters } from '../../src/extensions/counters/system.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { run } from '../support/child.ts'
import { findRedisCli } from '../support/clients.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { sayTo } from '../support/say.ts'

const redisCli = findRedisCli()

describe.skipIf(redisCli.missing)(redisCli.title, () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    const settings = { 'http.listener': '127.0.0.1:0', 'resp.listener': '127.0.0.1:0' }
    const systems = [counters.another(), rateLimiter.another(), locks.another()]
    broker = await MemoryBroker.start(settings, { systems })
  })
  afterAll(() => broker.stop())

  const say = async (args: readonly string[], input = ''): Promise<string> => {
    const all = ['-p', String(broker.broker.resp!.port), ...args]
    const { stdout } = await run(redisCli.command ?? 'redis-cli', all, { input })
    return stdout.trim()
  }

  it.each(['-2', '-3'])('asks whether something may pass, with %s', async (protocol) => {
    expect(await say([protocol, 'CL.THROTTLE', `ann${protocol}`, '15', '30', '60'])).toBe('0\n16\n15\n-1\n2')
  })

  it('answers what docs/guides/redis-clients.md shows', async () => {
    const text = readFileSync(join(packageRoot, 'docs/guides/redis-clients.md'), 'utf8')
    const shown = [...text.matchAll(/^```console\n(.*?)^```/gms)].flatMap(([, lines]) =>
      lines!.split('$ ').slice(1),
    )
    expect(shown.length).toBe(19)
    for (const one of shown) {
      const [command, ...lines] = one.trim().split('\n')
      const [program, ...words] = command!.split(' ')
      const answer =
        program === 'redis-cli'
          ? await say(['--no-raw', ...words.slice(2)])
          : (await sayTo(broker.port, `${words.join(' ')} --http ${broker.httpUrl}`)).notes.join('\n')
      expect(answer).toBe(lines.join('\n'))
    }
  })

  it('finds help for what is served', async () => {
    const said = await say([], 'help cl.throttle\nhelp client\nping\nquit\n')
    expect(said).toContain('key max_burst count period [quantity]')
    expect(said).toContain('PONG')
  })
})
