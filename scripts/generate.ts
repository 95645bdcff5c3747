import { spawnSync } from 'node:child_process'
import { GENERATORS } from './generators.ts'

/**
 * Rewrites all generated files, and stops at the first generator that fails.
 *
 *     npm run generate
 */
for (const { script } of GENERATORS) {
  const { status } = spawnSync(process.execPath, [script], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
