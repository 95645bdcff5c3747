import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

const text = ['http-api.md', 'idempotency-keys.md']
  .map((page) => readFileSync(join(packageRoot, 'docs/guides', page), 'utf8'))
  .join('')
const blocks = [...text.matchAll(/^```console\n(.*?)^```/gms)].map(([, block]) => block!)
const steps = blocks.flatMap((block) =>
  block
    .split(/^\$ /m)
    .slice(1)
    .map((step) => {
      const lines = step.trimEnd().split('\n')
      return { command: lines.slice(0, -1).join('\n'), output: lines.at(-1)! }
    }),
)
const hasCurl = (await runUnchecked('curl', ['--json', '{}', '--version']).catch(() => null))?.code === 0

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.withServices(rateLimiterService.clone())
})
afterAll(() => broker.stop())

it.runIf(hasCurl)('the commands in the HTTP guides produce the output shown', async () => {
  expect(steps.length).toBeGreaterThan(5)
  for (const { command, output } of steps) {
    const { stdout } = await runUnchecked('sh', [
      '-c',
      command.replace('http://127.0.0.1:9644', broker.httpUrl),
    ])
    expect(stdout.trim().replace(/"timestamp":\d+/g, '"timestamp":1790000000000')).toBe(output)
  }
})
