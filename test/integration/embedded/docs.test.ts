import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { applicationDirectory } from '../../support/runtime/test-directory.ts'

const text = readFileSync(join(packageRoot, 'docs/guides/embedded.md'), 'utf8')
// Inside the package, so that imports of `millrace` resolve to this build.
const directory = applicationDirectory()
for (const [, name, code] of text.matchAll(/^```js file=(\S+)\n(.*?)^```/gms))
  writeFileSync(join(directory, name!), code!)

// Keeps vitest from using this project's config.
writeFileSync(join(directory, 'vitest.config.js'), "export default { test: { include: ['*.test.js'] } }\n")

test('the vitest example in docs/guides/embedded.md passes', async () => {
  const vitest = join(packageRoot, 'node_modules/vitest/vitest.mjs')
  const { stdout } = await run(process.execPath, [
    vitest,
    'run',
    '--root',
    directory,
    '--config',
    'vitest.config.js',
    '--reporter',
    'json',
  ])
  expect(JSON.parse(stdout)).toMatchObject({ numPassedTests: 1, numFailedTests: 0 })
})

test('the node:test example in docs/guides/embedded.md passes and its process exits', async () => {
  const { stdout } = await run(process.execPath, [
    '--test',
    '--test-reporter=tap',
    join(directory, 'orders.test.mjs'),
  ])
  expect(stdout).toContain('# pass 1')
})
