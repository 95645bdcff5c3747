import { mkdtempSync, readdirSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { packageRoot } from './package-root.ts'

/**
 * Vitest global setup that gives the run and its child processes their own TMPDIR. The teardown deletes it,
 * unless MILLRACE_KEEP_FILES is set, and fails the run if a test left files in the repository root.
 */
export default function setup(): () => void {
  const before = new Set(readdirSync(packageRoot))
  // On macOS, the path contains a symbolic link.
  const directory = mkdtempSync(join(realpathSync(tmpdir()), 'millrace-'))
  process.env['TMPDIR'] = directory
  // Python programs start faster if they share compiled modules.
  process.env['PYTHONPYCACHEPREFIX'] = join(directory, 'pycache')
  delete process.env['PYTHONDONTWRITEBYTECODE']
  // Loading extra certificates adds 50 ms to each Node.js process, and those connect only to this host.
  delete process.env['NODE_EXTRA_CA_CERTS']
  return () => {
    if (process.env['MILLRACE_KEEP_FILES']) console.log(`kept the temporary files in ${directory}`)
    else rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
    const strayFiles = readdirSync(packageRoot).filter((name) => !before.has(name))
    if (strayFiles.length === 0) return
    console.error(`tests have left ${strayFiles.join(', ')} in ${packageRoot}`)
    process.exitCode = 1
  }
}
