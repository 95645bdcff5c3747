import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { run } from '../support/child.ts'
import { packageRoot } from '../support/package-root.ts'
import { testDirectory } from '../support/test-directory.ts'

const text = readFileSync(join(packageRoot, 'docs/guides/embedded.md'), 'utf8')
// Inside the package, so that its name means itself.
const directory = testDirectory(join(packageRoot, 'dist'))
for (const [, name, code] of text.matchAll(/^```js file=(\S+)\n(.*?)^```/gms))
  writeFileSync(join(directory, name!), code!)

// Not this project's own.
writeFileSync(join(directory, 'vitest.config.js'), "export default { test: { include: ['*.test.js'] } }\n")

test('the fixture for vitest does what docs/guides/embedded.md says', async () => {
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

test('the fixture for node:test does what docs/guides/embedded.md says, and its process ends by itself', async () => {
  const { stdout } = await run(process.execPath, [
    '--test',
    '--test-reporter=tap',
    join(directory, 'orders.test.mjs'),
  ])
  expect(stdout).toContain('# pass 1')
})
