import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { ManualEnvironment } from '../../src/base/environment.ts'
import { locks } from '../../src/extensions/locks/system.ts'
import { FakeIo } from '../../test/support/fake-io.ts'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { advanceUntilSettled, until } from '../../test/support/turns.ts'
import { run } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(locks.another())
})
afterAll(() => broker.stop())

const say = (words: string) => sayTo(broker.port, `lock ${words} --http ${broker.httpUrl}`)

describe('millrace lock', () => {
  it('acquires a lock, renews it, shows who holds it, and releases it', async () => {
    expect((await say('list')).notes).toEqual(['no locks are held'])
    expect((await say('get report')).lines).toEqual(['report free'])
    const [token] = (await say('acquire report --owner ann --data here --ttl 1m')).lines
    const second = await say('acquire report')
    const held = 'error: lock report is held by ann'
    expect([second.exitCode, ...second.notes]).toEqual([1, `${held}; use --wait 30s to wait for it`])
    expect((await say('acquire report --wait 10ms')).notes).toEqual([held])
    expect((await say('get report')).out).toMatch(
      new RegExp(`^report held by ann \\(fencing token ${token}, expires in (?:1m00s|59.\\ds)\\)\\n$`),
    )
    expect((await say('list')).lines[1]).toMatch(new RegExp(`^report +${token}  ann +\\S+ +0$`))
    expect((await say(`renew report ${token}`)).notes).toEqual(['renewed lock report for 1m00s'])
    expect(jsonOf(await say('list --json'))).toMatchObject([{ name: 'report', holders: [{ data: 'here' }] }])
    expect((await say(`release report ${token}`)).notes).toEqual(['released lock report'])
    expect((await say(`renew report ${token}`)).exitCode).toBe(1)
  })

  it('lists as many as it is told to', async () => {
    for (const name of ['m1', 'm2', 'm3']) await say(`acquire ${name}`)
    const some = await say('list --prefix m --count 2')
    expect(some.lines).toHaveLength(3)
    expect(some.notes).toEqual(['showing the first 2 locks; use --count to show more'])
  })

  it('watches a lock until it is interrupted', async () => {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    const watching = run(['lock', 'watch', 'seen', '--http', broker.httpUrl], io)
    await until(() => io.outText.includes('seen free\n'))
    await say('acquire seen --owner ann')
    await until(() => io.outText.includes('seen held by ann (fencing token '))
    io.interrupt()
    expect(await advanceUntilSettled(environment, watching)).toBe(0)
    expect(io.outText.split('\n')).toHaveLength(3)
  })

  it.each([
    ['acquire a/b', 2, 'up to 200 letters, digits'],
    ['acquire a --ttl soon', 2, 'expected a duration such as'],
    ['acquire a --ttl 1ms', 2, 'ttl_ms must be >= 1000'],
    ['release a 1', 1, 'the token is wrong, or its lease expired or was released'],
  ])('refuses %s with what to do', async (words, exitCode, message) => {
    const said = await say(words)
    expect(said.notes.join('\n')).toContain(message)
    expect(said.exitCode).toBe(exitCode)
  })
})
