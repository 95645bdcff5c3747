import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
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

test('the SDK runs without the broker code and without native modules, and lets the process exit', async () => {
  const app = testDirectory()
  for (const path of [
    'package.json',
    'dist/bundle/node-client.js',
    'node_modules/undici',
    'node_modules/openapi-fetch',
  ])
    cpSync(join(packageRoot, path), join(app, path), { recursive: true, dereference: true })
  const bundle = readFileSync(join(app, 'dist/bundle/node-client.js'), 'utf8')
  // esbuild names each bundled module in a comment.
  expect(new Set(bundle.match(/(?<=^\/\/ \S*)src\/[^/]+\/[^/\n]+/gm))).toEqual(
    new Set(['sdk/javascript/src']),
  )

  const broker = await MemoryBroker.withServices(lockService.clone())
  onTestFinished(() => broker.stop())
  const program = `import { Millrace } from 'millrace/client'
    await new Millrace().locks.withLock('report', () => console.log('held'))`
  writeFileSync(join(app, 'app.js'), program)
  const environment = { MILLRACE_URL: `http://127.0.0.1:1,${broker.httpUrl}` }
  const { stdout } = await run(process.execPath, ['--no-addons', 'app.js'], { directory: app, environment })
  expect(stdout).toBe('held\n')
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
