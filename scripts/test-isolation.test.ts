import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { packageRoot } from '../test/support/runtime/package-root.ts'

const IMPORTS_TEST_FILE = /^await import\('[^']+\.test\.ts'\)$/m

it('isolates test files that import other test files, because a shared module cache would skip those tests', () => {
  const importers = ['src', 'sdk/javascript/src', 'test', 'bin']
    .flatMap((folder) =>
      readdirSync(join(packageRoot, folder), { recursive: true }).map((name) => `${folder}/${name}`),
    )
    .filter(
      (path) =>
        path.endsWith('.test.ts') && IMPORTS_TEST_FILE.test(readFileSync(join(packageRoot, path), 'utf8')),
    )
  expect(importers.length).toBeGreaterThan(1)
  expect(importers.filter((path) => !path.endsWith('.isolated.test.ts'))).toEqual([])
})
