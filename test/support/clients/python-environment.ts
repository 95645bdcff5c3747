import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { run } from '../runtime/child-process.ts'
import { packageRoot } from '../runtime/package-root.ts'
import { findPythonWith } from './external-clients.ts'

const SDK = join(packageRoot, 'sdk/python')
const INSTALL_MS_MAX = 900_000

/** Finds a Python interpreter that can create virtual environments. */
export const findVenvPython = (): ReturnType<typeof findPythonWith> =>
  findPythonWith('ensurepip', 'python3-venv')

/**
 * Creates the virtual environment `dist/venvs/NAME` with `packages` and this checkout's SDK, and resolves to its
 * `bin` directory. The SDK is linked, so the environment is reused until the packages or the SDK's metadata change.
 * Test files run in parallel, so each needs its own name.
 */
export async function installPython(name: string, packages: readonly string[]): Promise<string> {
  const directory = join(packageRoot, 'dist/venvs', name)
  const bin = join(directory, 'bin')
  const stampFile = join(directory, 'installed')
  const stamp = [SDK, ...packages, readFileSync(join(SDK, 'pyproject.toml'), 'utf8')].join('\n')
  if (existsSync(stampFile) && readFileSync(stampFile, 'utf8') === stamp) return bin
  const options = { timeoutMs: INSTALL_MS_MAX }
  await run(findVenvPython().command ?? 'python3', ['-m', 'venv', directory], options)
  await run(join(bin, 'pip'), ['install', '--quiet', '--no-compile', '--editable', SDK, ...packages], options)
  writeFileSync(stampFile, stamp)
  return bin
}
