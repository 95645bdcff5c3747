import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { lockService } from '../../../src/extensions/locks/service.ts'
import { rateLimiterService } from '../../../src/extensions/rate-limiter/service.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

test('the client bundle is a single file that a browser can load directly', () => {
  const bundle = readFileSync(join(packageRoot, 'dist/bundle/client.js'), 'utf8')
  expect(bundle).not.toMatch(/^import |\bfrom ["']|\bimport\(|require\(/m)
  expect(bundle).toContain('Copyright (c) 2023 Drew Powers')
})

test.each([
  ['guides/http-api.md', rateLimiterService],
  ['guides/locks.md', lockService],
])('the program in docs/%s prints the output shown', async (page, service) => {
  const text = readFileSync(join(packageRoot, 'docs', page), 'utf8')
  const [, code, documentedOutput] = /^```js file=\S+\n(.*?)^```\n\nThe example prints (.*?)\.\s/ms.exec(
    text,
  )!
  const lines = [...documentedOutput!.matchAll(/`(.*?)`/g)].map(([, line]) => `${line}\n`)
  const broker = await MemoryBroker.withServices(service.clone())
  // Inside the package, so that imports of `millrace` resolve to this build.
  const file = join(testDirectory(join(packageRoot, 'dist')), 'client.mjs')
  writeFileSync(file, code!.replace('http://127.0.0.1:9644', broker.httpUrl))
  const { stdout } = await run(process.execPath, [file])
  expect(stdout).toBe(lines.join(''))
  await broker.stop()
})
