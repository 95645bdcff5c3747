import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import {
  type BuiltInService,
  type HostingManifest,
  lazyService,
} from '../../../src/state-machine/service/define-service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'

const text = readFileSync(join(packageRoot, 'docs/internals/services.md'), 'utf8')
// The example's imports are relative to src/extensions/votes/, so they are rewritten for this directory.
const directory = mkdtempSync(join(packageRoot, 'test/example-'))
for (const [, name, code] of text.matchAll(/^```ts file=(\S+)\n(.*?)^```/gms))
  writeFileSync(
    join(directory, name!.replace('.test.ts', '-test.ts')),
    code!.replaceAll("'../../", "'../../src/"),
  )

await import(join(directory, 'machine-test.ts'))

afterAll(() => rmSync(directory, { recursive: true }))

it('the example service from the docs counts votes across a restart', async () => {
  const path = join(directory, 'service.ts')
  const { votes } = (await import(path)) as { votes: BuiltInService }
  const { votesManifest } = (await import(join(directory, 'manifest.ts'))) as {
    votesManifest: HostingManifest
  }
  const broker = await MemoryBroker.withServices(lazyService(votesManifest, async () => votes))
  const vote = async () => {
    const url = `${broker.httpUrl}/votes/lunch/soup`
    return (await fetch(url, { method: 'POST' })).json()
  }
  expect(await vote()).toEqual({ count: 1 })
  expect(await vote()).toEqual({ count: 2 })
  await broker.restart()
  expect(await vote()).toEqual({ count: 3 })
  expect(await (await fetch(`${broker.httpUrl}/metrics`)).text()).toContain('millrace_vote_choices 1')
  await broker.stop()
})
