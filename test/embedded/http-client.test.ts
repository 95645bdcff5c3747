import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { locks } from '../../src/extensions/locks/system.ts'
import { rateLimiter } from '../../src/extensions/rate-limiter/system.ts'
import { run } from '../support/child.ts'
import { MemoryBroker } from '../support/memory-broker.ts'
import { packageRoot } from '../support/package-root.ts'
import { testDirectory } from '../support/test-directory.ts'

test('the client is one file that a page can load as it is', () => {
  const bundle = readFileSync(join(packageRoot, 'dist/bundle/client.js'), 'utf8')
  expect(bundle).not.toMatch(/^import |\bfrom ["']|\bimport\(|require\(/m)
  expect(bundle).toContain('Copyright (c) 2023 Drew Powers')
})

test.each([
  ['guides/http-api.md', rateLimiter],
  ['guides/locks.md', locks],
])('the program of docs/%s prints what the page says', async (page, system) => {
  const text = readFileSync(join(packageRoot, 'docs', page), 'utf8')
  const [, code, told] = /^```js file=\S+\n(.*?)^```\n\nThe example prints (.*?)\.\s/ms.exec(text)!
  const lines = [...told!.matchAll(/`(.*?)`/g)].map(([, line]) => `${line}\n`)
  const broker = await MemoryBroker.hosting(system.another())
  // Inside the package, so that its name means itself.
  const file = join(testDirectory(join(packageRoot, 'dist')), 'client.mjs')
  writeFileSync(file, code!.replace('http://127.0.0.1:9644', broker.httpUrl))
  const { stdout } = await run(process.execPath, [file])
  expect(stdout).toBe(lines.join(''))
  await broker.stop()
})
