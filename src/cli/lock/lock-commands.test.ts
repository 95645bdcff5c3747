import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { jsonOf, runCli } from '../../../test/support/clients/run-cli.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { advanceUntilSettled, until } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { lockService } from '../../extensions/locks/service.ts'
import { runCli as runProgram } from '../program.ts'

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(lockService.clone())
})
afterAll(() => broker.stop())

const cli = (args: string) => runCli(broker.port, `lock ${args} --http ${broker.httpUrl}`)

describe('millrace lock', () => {
  it('acquires a lock, renews it, shows who holds it, and releases it', async () => {
    expect((await cli('list')).notes).toEqual(['no locks are held'])
    expect((await cli('get report')).lines).toEqual(['report free'])
    const [token] = (await cli('acquire report --owner ann --data here --ttl 1m')).lines
    const second = await cli('acquire report')
    const heldError = 'error: lock report is held by ann'
    expect([second.exitCode, ...second.notes]).toEqual([1, `${heldError}; use --wait 30s to wait for it`])
    expect((await cli('acquire report --wait 10ms')).notes).toEqual([heldError])
    expect((await cli('get report')).out).toMatch(
      new RegExp(`^report held by ann \\(fencing token ${token}, expires in (?:1m00s|59.\\ds)\\)\\n$`),
    )
    expect((await cli('list')).lines[1]).toMatch(new RegExp(`^report +${token}  ann +\\S+ +0$`))
    expect((await cli(`renew report ${token}`)).notes).toEqual(['renewed lock report for 1m00s'])
    expect(jsonOf(await cli('list --json'))).toMatchObject([{ name: 'report', holders: [{ data: 'here' }] }])
    expect((await cli(`release report ${token}`)).notes).toEqual(['released lock report'])
    expect((await cli(`renew report ${token}`)).exitCode).toBe(1)
  })

  it('limits the list to --count entries', async () => {
    for (const name of ['m1', 'm2', 'm3']) await cli(`acquire ${name}`)
    const page = await cli('list --prefix m --count 2')
    expect(page.lines).toHaveLength(3)
    expect(page.notes).toEqual(['the list stops after 2 results, and more may exist: raise --count'])
  })

  it('watches a lock until it is interrupted', async () => {
    const environment = new ManualEnvironment()
    const io = new FakeIo(environment)
    const watching = runProgram(['lock', 'watch', 'seen', '--http', broker.httpUrl], io)
    await until(() => io.outText.includes('seen free\n'))
    await cli('acquire seen --owner ann')
    await until(() => io.outText.includes('seen held by ann (fencing token '))
    io.interrupt()
    expect(await advanceUntilSettled(environment, watching)).toBe(0)
    expect(io.outText.split('\n')).toHaveLength(3)
  })

  it.each([
    ['acquire a/b', 2, 'up to 200 letters, digits'],
    ['acquire a --ttl soon', 2, 'expected a duration such as'],
    ['acquire a --ttl 1ms', 2, 'ttl_ms must be >= 1000'],
    ['release a 0', 2, 'expected a fencing token'],
    ['release a 7000000000001', 1, 'the token is wrong'],
    ['renew a 7000000000001', 1, 'the token is wrong'],
    ['release a 1', 1, 'the token is wrong, or its lease expired or was released'],
  ])('rejects "%s" with a helpful error', async (args, exitCode, message) => {
    const result = await cli(args)
    expect(result.notes.join('\n')).toContain(message)
    expect(result.exitCode).toBe(exitCode)
  })
})
