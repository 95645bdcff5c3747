import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { outcomeOf } from '../support/child.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'

const text = readFileSync(join(packageRoot, 'docs/guides/http-api.md'), 'utf8')
const blocks = [...text.matchAll(/^```console\n(.*?)^```/gms)].map(([, block]) => block!)
const steps = blocks.flatMap((block) =>
  block
    .split(/^\$ /m)
    .slice(1)
    .map((step) => {
      const lines = step.trimEnd().split('\n')
      return { command: lines.slice(0, -1).join('\n'), answer: lines.at(-1)! }
    }),
)
const hasCurl = (await outcomeOf('curl', ['--json', '{}', '--version']).catch(() => null))?.code === 0

let broker: MemoryBroker
beforeAll(async () => {
  broker = await MemoryBroker.hosting(rateLimiter.another())
})
afterAll(() => broker.stop())

it.runIf(hasCurl)('the commands of docs/guides/http-api.md answer what the page shows', async () => {
  expect(steps.length).toBeGreaterThan(5)
  for (const { command, answer } of steps) {
    const { stdout } = await outcomeOf('sh', ['-c', command.replace('http://127.0.0.1:9644', broker.httpUrl)])
    expect(stdout.trim().replace(/"timestamp":\d+/g, '"timestamp":1790000000000')).toBe(answer)
  }
})
