import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { type HttpBroker, startHttpBroker } from './brokers.ts'

const PACKAGES = ['jest@30.5.2', 'jest-environment-jsdom@30.5.2', join(packageRoot, 'sdk/javascript')]
const TESTS = `
  test('the fake', async () => {
    const fake = new sdk.FakeMillrace()
    fake.jobs.worker('a', (job, signal) => 7)
    await fake.jobs.enqueue('a', 1, { idempotencyKey: 'key' })
    expect(await fake.runJobs()).toMatchObject([{ result: 7 }])
    await fake.close()
  })
  test('the client', async () => {
    const client = new sdk.Millrace()
    await expect(client.jobs.enqueue('missing', 1)).rejects.toBeInstanceOf(sdk.QueueNotFoundError)
    await client.queues.set('a')
    client.jobs.worker('a', (job, signal) => 7)
    expect(await client.jobs.waitFor('a', (await client.jobs.enqueue('a', 1)).id)).toMatchObject({ result: 7 })
    await client.close()
  }, 60_000)`

const directory = testDirectory()
let broker: HttpBroker

beforeAll(async () => {
  writeFileSync(join(directory, 'package.json'), '{}')
  await run('npm', ['install', '--install-links', '--ignore-scripts', ...PACKAGES], {
    directory,
    timeoutMs: 240_000,
  })
  broker = await startHttpBroker()
})
afterAll(() => broker?.kill())

it.each([
  ['a.test.cjs', "const sdk = require('millrace-client')"],
  ['b.test.mjs', "import * as sdk from 'millrace-client'"],
])('passes %s under Jest with jsdom', async (file, load) => {
  writeFileSync(join(directory, file), load + TESTS)
  const environment = { MILLRACE_URL: broker.url, NODE_OPTIONS: '--experimental-vm-modules', NO_COLOR: '1' }
  const { stdout, stderr } = await run('npx', ['jest', '--env=jsdom', file], { directory, environment })
  expect(stderr).toContain('2 passed')
  expect(stdout + stderr).not.toContain('console.error')
})
