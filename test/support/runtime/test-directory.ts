import { mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { packageRoot } from './package-root.ts'

/** Creates an empty directory, which is deleted at the end of the test run. */
export function testDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'test-'))
}

/** Creates a test directory in which programs can import `millrace` and all of its dependencies. */
export function applicationDirectory(): string {
  const directory = testDirectory()
  const modules = join(directory, 'node_modules')
  mkdirSync(modules)
  for (const name of readdirSync(join(packageRoot, 'node_modules')))
    symlinkSync(join(packageRoot, 'node_modules', name), join(modules, name))
  symlinkSync(packageRoot, join(modules, 'millrace'))
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
  return directory
}
