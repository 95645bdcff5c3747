import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { run } from '../support/runtime/child-process.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const STEP_MS = 240_000
/** The files that remain after running an example in the clone. */
const LEFTOVERS = ['node_modules', 'package-lock.json', 'dist', '.next']

interface Additions {
  /** The text of each file to add or replace, by its path in the example. */
  readonly files?: Readonly<Record<string, string>>
  /** More npm packages, such as `pg@8.23.1`. */
  readonly packages?: readonly string[]
  /** Environment variables for the installation and the build. */
  readonly environment?: Readonly<Record<string, string>>
}

/**
 * Copies `examples/NAME` to a test directory, installs its packages and runs `npm run build`. The tarball of the SDK
 * replaces the example's `millrace-client`, so bundlers see the SDK as they would after an install from npm.
 *
 * @returns the directory
 */
export async function buildPackedExample(
  name: string,
  { files = {}, packages = [], environment = {} }: Additions = {},
): Promise<string> {
  const directory = testDirectory()
  const filter = (path: string) => !LEFTOVERS.includes(basename(path))
  cpSync(join(packageRoot, 'examples', name), directory, { recursive: true, filter })
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), text)
  }
  const npm = (...args: string[]) => run('npm', args, { directory, environment, timeoutMs: STEP_MS })
  const { stdout } = await npm('pack', '--ignore-scripts', join(packageRoot, 'sdk/javascript'))
  await npm('install', '--no-audit', '--no-fund', `millrace-client@file:${stdout.trim()}`, ...packages)
  await npm('run', 'build')
  return directory
}
