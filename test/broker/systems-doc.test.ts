import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import type { System } from '../../src/machine/system/system.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'

const text = readFileSync(join(packageRoot, 'docs/internals/systems.md'), 'utf8')
// As deep as src/extensions/NAME, so that its imports lead to the same files.
const directory = mkdtempSync(join(packageRoot, 'test/example-'))
for (const [, name, code] of text.matchAll(/^```ts file=(\S+)\n(.*?)^```/gms))
  writeFileSync(
    join(directory, name!.replace('.test.ts', '-test.ts')),
    code!.replaceAll("'../../", "'../../src/"),
  )

await import(join(directory, 'machine-test.ts'))

afterAll(() => rmSync(directory, { recursive: true }))

it('the example of docs/internals/systems.md counts votes, also over a restart', async () => {
  const path = join(directory, 'system.ts')
  const { votes } = (await import(path)) as { votes: System }
  const broker = await MemoryBroker.hosting(votes)
  const vote = async () => {
    const url = `${broker.httpUrl}/votes/lunch/soup`
    return (await fetch(url, { method: 'POST' })).json()
  }
  expect(await vote()).toEqual({ count: 1 })
  expect(await vote()).toEqual({ count: 2 })
  await broker.restart()
  expect(await vote()).toEqual({ count: 3 })
  await broker.stop()
})
