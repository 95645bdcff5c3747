import { chmodSync, existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../../test/support/brokers/memory-broker.ts'
import { FakeIo } from '../../../test/support/fakes/fake-cli-io.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { CliError, EXIT_UNREACHABLE } from '../common/cli-error.ts'
import { captureProfile, type ProfileName } from './profile-commands.ts'

const folder = testDirectory()
let broker: MemoryBroker

beforeAll(async () => {
  broker = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
})
afterAll(() => broker.stop())

async function captureToFile(name: ProfileName, json = false) {
  const io = new FakeIo()
  const output = join(folder, name)
  const code = await captureProfile(io, json, name, { http: [broker.broker.http!], seconds: 0.05, output })
  expect(code).toBe(0)
  return { io, output, content: JSON.parse(readFileSync(output, 'utf8')) as object }
}

describe('profile', () => {
  it.each([
    ['cpu', 'samples'],
    ['heap', 'head'],
  ] as const)('writes a %s profile and prints its path', async (name, member) => {
    const { io, output, content } = await captureToFile(name)
    expect(content).toHaveProperty(member)
    expect(io.outText).toBe(`${output}\n`)
  })

  it('writes a file that only its owner can read, also if the file exists', async () => {
    const { output } = await captureToFile('heap')
    expect(statSync(output).mode & 0o777).toBe(0o600)
    writeFileSync(output, '')
    chmodSync(output, 0o644)
    await captureToFile('heap')
    expect(statSync(output).mode & 0o777).toBe(0o600)
  })

  it('supports JSON output', async () => {
    const { io, output } = await captureToFile('cpu', true)
    expect(JSON.parse(io.outText)).toEqual({ profile: 'cpu', file: output })
  })

  it('reports why the broker rejected the request', async () => {
    const options = { http: [broker.broker.http!], seconds: 301, output: join(folder, 'refused') }
    await expect(captureProfile(new FakeIo(), false, 'cpu', options)).rejects.toThrow(
      /Invalid request: .*seconds/,
    )
    expect(existsSync(options.output)).toBe(false)
  })

  it('suggests --http if the broker is unreachable', async () => {
    const other = await MemoryBroker.start({ 'http.listener': '127.0.0.1:0' })
    const http = [other.broker.http!]
    await other.stop()
    const reason = await captureProfile(new FakeIo(), false, 'cpu', { http }).catch((error: unknown) => error)
    expect(reason).toBeInstanceOf(CliError)
    expect((reason as CliError).exitCode).toBe(EXIT_UNREACHABLE)
    expect((reason as CliError).message).toContain('--http HOST:PORT')
  })
})
