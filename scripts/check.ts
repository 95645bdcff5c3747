import { runUnchecked } from '../test/support/runtime/child-process.ts'
import { GENERATORS } from './generators.ts'

/**
 * Runs all static checks in parallel. Prints the most useful failures first, then a summary. Runs from
 * source, because the build is one of its steps.
 *
 *     npm run check
 */
const STEP_MS = 300_000

interface Step {
  readonly name: string
  /** The output of a failed step, or null if it passed. */
  readonly failure: Promise<string | null>
}

function startStep(name: string, command: string, ...args: readonly string[]): Step {
  const environment: Record<string, string> = process.stdout.isTTY ? { FORCE_COLOR: '1' } : {}
  const failure = runUnchecked(command, args, { environment, timeoutMs: STEP_MS }).then(
    ({ code, signal, stdout, stderr }) =>
      code === 0 ? null : (stdout + stderr).trim() || `exited with ${code ?? signal}`,
  )
  return { name, failure }
}

const startMs = performance.now()
// Parallel checkers repeat much of each other's work, and the other steps need the cores.
const types = startStep('types', 'tsc', '-p', 'tsconfig.json', '--checkers', '1')
const build = startStep('build', 'npm', 'run', '-s', 'build')
await build.failure
const steps: readonly Step[] = [
  types,
  startStep('console types', 'tsc', '-p', 'src/console', '--checkers', '1'),
  startStep('tidy', 'node', 'dist/scripts/tidy.js'),
  startStep('format and lint', 'biome', 'check', '--error-on-warnings', '.'),
  ...GENERATORS.map(({ output, script }) => startStep(output, 'node', script, '--check')),
  build,
]
const passed: string[] = []
const failed: string[] = []
for (const { name, failure } of steps) {
  const text = await failure
  if (text === null) passed.push(name)
  else {
    failed.push(name)
    // The build output would repeat syntax errors.
    if (name !== 'build' || !failed.includes('types')) console.log(`${text}\n`)
  }
}
const seconds = ((performance.now() - startMs) / 1000).toFixed(1)
if (failed.length > 0) console.log(`failed: ${failed.join(', ')}`)
console.log(`passed: ${passed.join(', ')}; in ${seconds} s`)
process.exitCode = failed.length > 0 ? 1 : 0
